---
DOCUMENTATION:
  name: package_changes
  short_description: Packages that patches changed
  version_added: 0.1.0
  description:
    - Returns the changed packages of patches as one list, each with its task and target.
  author:
    - The authors of nanny-ops (@nanny-ops)
  options:
    _input:
      description: A patch, a registered result of M(nanny.ops.order), also from a loop, or a list of these.
      type: raw
      required: true
    security:
      description: If true, only security updates; if false, only other updates and those of unknown kind.
      type: bool
    action:
      description: Only this action, such as V(upgrade).
      type: str
    names:
      description: Only these packages.
      type: list
      elements: str

EXAMPLES: |
  ---
  - name: Which hosts got a new openssl?
    ansible.builtin.debug:
      msg: "{{ patched | nanny.ops.package_changes(names=['openssl']) | map(attribute='target') }}"

RETURN:
  _value:
    description: Packages with V(name), V(old_version), V(version), V(action), V(security), V(target) and more.
    type: list
    elements: dict
