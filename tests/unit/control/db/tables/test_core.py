"""What every table must have."""

from nanny_ops.control.db.tables.proxmox import clusters

metadata = clusters.metadata


def test_everything_but_people_and_tokens_belongs_to_a_team() -> None:
    without = {name for name, table in metadata.tables.items() if "team_id" not in table.c}
    of_keys = {
        "script_signatures",
        "release_signatures",
        "release_pieces",
        "signing_key_endorsements",
        "corpus_chunks",
        "output_pieces",
        "corpus_documents",
        "notification_deliveries",
        "notification_failures",
        "second_factors",
        "window_calendars",
    }  # by what they are of
    public = {"advisory_feeds", "advisory_pages", "support_ends", "package_sets", "kernel_sets"}  # for every team
    of_all = {"teams", "users", "revoked_tokens", "audit_head", "identities", "runtime_settings"}
    of_all |= {"control_planes", "shared_keys", "installed_versions"}
    assert without == of_all | of_keys | public


def test_every_table_has_a_key() -> None:
    assert all(table.primary_key.columns for table in metadata.tables.values())
