"""The cluster in memory."""

from tests.fakes.simulated_cluster import SimulatedCluster


def test_no_guest_moves_to_a_node_that_is_offline() -> None:
    cluster = SimulatedCluster(["a", "b", "c"], {100: "a", 101: "a"}, offline={"c"})
    moves = [{"vmid": 100, "target": "b"}, {"vmid": 101, "target": "c"}]
    assert cluster.answer("a", {"action": "evacuate", "maintenance_id": "m", "moves": moves}).outcome == "partial"
    assert (cluster.guests, cluster.homes) == ({100: "b", 101: "a"}, {100: "a"})
