"""The control plane: makes decisions and stores state; never accesses a machine directly.

Each feature is one folder. The folder contains the feature's logic, ``store`` for SQL, ``api`` for routes, ``pages``
for console pages, and ``templates``. The ``__init__.py`` of each folder describes the feature.

- Patching: ``schedules``, ``windows``, ``rollouts``, ``maintenance``, ``gate``, ``pause``, ``dependencies``,
  ``forecasts``, ``patching``, ``patch_records``, ``snapshots``, ``reboots``, ``release_upgrades``, ``updaters``,
  ``applications``, ``advisories``, ``scripts``, ``playbooks``, ``reports`` and ``notifications``.
- Updates: ``update_status``, ``holds`` and ``package_history``.
- Failed updates: ``failures``, ``failure_details``, ``observation`` and ``downgrades``. The packages of these three
  groups import neither the assistant nor the simulator.
- Diagnosis: ``investigations``, ``findings`` and ``llm``.
- Assistant: ``assistant``, ``chat`` and ``documents``.
- Inventory and status: ``fleet``, ``guests``, ``guest_state``, ``agents``, ``agent_updates``, ``activity`` and
  ``installation``.
- Shared: ``orders`` (tasks), ``events``, ``accounts``, ``admin``, ``losses``, ``manual``, ``console``, ``http``,
  ``support``, ``db``, ``migrations`` and ``settings``.
- Application: ``app``, ``routes``, ``middleware``, ``scheduler`` (periodic work), ``state`` (the running control
  plane) and ``legacy`` (NannyAgent).

The logic of a feature imports only the features below it in the contract in ``pyproject.toml``. Routes and pages may
import any feature. Do not add exceptions to the contract. Only ``store`` and ``db`` import SQLAlchemy, and logic
does not import FastAPI. All tables are declared in ``db/tables``, because foreign keys and joins cross features.
"""
