from tests.unit.control.assistant.site import Site


def test_a_node_has_its_own_price_and_currencies_do_not_mix(site: Site) -> None:
    site.offer("pve1", "node", 0, {"monthly_rate": 730}, cpu_cores=40, reserved_memory="14GB", cpu_weight=0.8)
    site.offer("others", "node", 5, {"currency": "USD"})
    site.offer("nas", "storage", 0, {"per_gb_month": 1})
    found = site.call("cost_estimator", tags=["prod"])
    assert {row["name"]: row["per_hour"] for row in found.rows} == {"db1": 0.388, "web1": 0.112}
    assert "no price in EUR, for web2" in found.summary
