"""Which pages and redirects count as an application's request to be set up."""

import pytest

from nanny_ops.machine.procedure import setup_page

PASSWORD = '<form><input type="password"><button>{}</button></form>'
ARTICLE = "<p>Some words about the garden and the weather.</p>" * 30


@pytest.mark.parametrize(
    "body",
    [
        "<title>Installation - Forge: code at home</title>" + ARTICLE,
        "<title>Blog &rsaquo; Installation</title>",
        "<title>Notes Setup</title>",
        "<title>Cloud</title><legend>Create an <strong>admin account</strong></legend>" + PASSWORD.format("Install"),
        "<h1>Welcome!</h1><p>Create the first user to get started.</p>",
        "<h1>Setup</h1>" + ARTICLE + PASSWORD.format("Next"),
        "Welcome to the setup wizard",
        "<p>Setup</p>",
        "<h1>Install Notes</h1><p>Choose a database.</p>",
        '{"version": "2.0", "needsSetup": true}',
    ],
)
def test_a_setup_page_is_recognised(body: str) -> None:
    assert setup_page.is_content(body)


@pytest.mark.parametrize(
    "body",
    [
        "<title>Notes 2.0</title><h1>A new look</h1>",
        '<title>Notes</title><a href="/help">Setup wizard</a>' + PASSWORD.format("Go"),
        "<title>Notes</title><p>After the initial setup, the user is admin.</p>" + PASSWORD.format("Sign in"),
        "<title>Sign in - Setup</title>",
        "<title>My blog</title><h1>Installation</h1>" + ARTICLE,
        "<title>How I did the installation of my heat pump</title>",
        '<title>Notes</title><script>const words = "Create the first user"</script><div id="app"></div>',
        "<title>Notes - Update</title><h1>Complete the installation</h1>",
        "<h1>Create an account</h1>" + PASSWORD.format("Register"),
        '{"version": "2.0", "needsSetup": false}',
        '<title>Notes</title><div id="app"></div><h2>Install app</h2><button>Not now</button>',
        "<title>Notes</title><h2>Install Notes</h2><p>Add it to your home screen.</p>",
        "<title>Notes</title><p>The browser extension is not installed.</p>",
        "<title>Notes</title><span>Home</span> | <span>Setup</span> | <span>About</span>",
        "<title>Notes</title><nav><h2>Setup</h2></nav><h1>Your notes</h1>",
        "<title>Notes</title><ul><li>Status</li><li>Setup wizard</li></ul>",
        '<p>Initial setup: admin</p><form action="/login"><input type="password"><button>Connexion</button></form>',
        "<title>Notes Setup</title><p>Migrating the database.</p>",
        "<title>Notes</title><p>Please wait while we finish the installation.</p>",
    ],
)
def test_a_page_that_only_mentions_a_setup_is_none(body: str) -> None:
    assert not setup_page.is_content(body)


@pytest.mark.parametrize(
    ("location", "is_setup"),
    [
        ("http://blog.test/wp-admin/install.php", True),
        ("/setup-database", True),
        ("/onboarding.html", True),
        ("/web/#/wizard/start", True),
        ("/login?next=/setup", False),
        ("/install/update.php", False),
        ("/docs/installation/", False),
        ("https://setup.example.test/", False),
        ("http://[", False),
    ],
)
def test_a_redirect_counts_by_its_path(location: str, is_setup: bool) -> None:
    assert setup_page.is_address(location) is is_setup
