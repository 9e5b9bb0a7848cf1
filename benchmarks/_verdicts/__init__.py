"""The parts of ``./run bench verdicts``.

benchmarks.md lists the measured sets. The other sets are regression tests, and the product was tuned on most of them:

- ``known``, ``held-out``, ``unseen``: synthetic faults; the last two follow public reports.
- ``untidy``: six guests with old faults, each with a healthy and a faulty update.
- ``real``, ``real-unseen``: Debian's servers, with faults that leave a service running but not serving.
- ``busy``: seven healthy guests with scanners, wrong passwords and restarts on the 15 days after a patch.
- ``sweep``: 74 server packages on Debian 12 and 13; it also compares the profile with ``systemctl`` and ``ss``.
- ``self-hosted``, ``self-hosted-unseen``: real applications in /opt. The image needs x86-64, npm and micromamba. Do
  not read the files or logs of the unseen guests to correct the product.
- ``applications``: Compose projects, with both image stores and two versions of Compose.
- ``openrc``: Debian 13 with OpenRC and BusyBox.
- ``upgrades``, ``upgrades-unseen``: upgrades to Debian 13 by an administrator who follows only the printed advice.

The packages of ``pending`` were selected by a rule that was fixed in advance. Take the packages with a systemd
service that are newer in bookworm-security than in bookworm. Sort them by the SHA-256 of the name, with the sections
net, web, httpd, mail and database first. Omit OpenStack, device and desktop programs, clients, and packages over 100
MB (model-labelled). Take the first twenty, one per source package, whose service runs with the default settings.

Each scenario saves its health samples as ``SCENARIO.json.xz``, and its regression checks as ``SCENARIO.checks.xz``.
Quick tests replay the copies in ``tests/recorded_watches`` and ``tests/recorded_checks``. If a rule needs other
samples, run the scenario again and replace the copy. The ``first-use`` scenarios have no copies.
"""
