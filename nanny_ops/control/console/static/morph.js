// Updates a part of the page in place, so that focus, selection, scroll position and input are kept.

const edited = new WeakSet();
document.addEventListener("input", ({ target }) => edited.add(target));

/** Return whether a field holds somebody's input; the page of a refused form has it as the default. */
function hasInput(node) {
  if (!node.matches("input:not([type=hidden]), select, textarea")) return false;
  return edited.has(node) || node.form?.hasAttribute("data-refused");
}

function isSame(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return false;
  if (!(old instanceof Element)) return true;
  const keys = ["id", "name", "type", "action", ...(old.matches("[type=checkbox], [type=radio]") ? ["value"] : [])];
  return keys.every((key) => old.getAttribute(key) === fresh.getAttribute(key));
}

function copyAttributes(old, fresh) {
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (["open", "aria-busy", "data-refused"].includes(name) || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
}

function morphChildren(old, fresh) {
  const wanted = new Set([...fresh.children].map((child) => child.id));
  const known = new Map();
  for (const child of [...old.children].filter((child) => child.id)) {
    if (wanted.has(child.id)) known.set(child.id, child);
    else child.remove();
  }
  const spare = [...old.childNodes].filter((node) => !node.id);
  const pairs = [...fresh.childNodes].map((child) => {
    if (child.id) return [known.get(child.id), child];
    const index = spare.findIndex((node) => isSame(node, child));
    return [index < 0 ? null : spare.splice(index, 1)[0], child];
  });
  for (const node of spare) node.remove();
  let next = old.firstChild;
  for (const [match, child] of pairs) {
    const node = match && isSame(match, child) ? match : child;
    if (node === next) next = next.nextSibling;
    else old.insertBefore(node, next);
    if (node === match) morphNode(match, child);
  }
  while (old.childNodes.length > pairs.length) old.lastChild.remove();
}

function morphNode(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (!(old instanceof Element)) {
    if (fresh.data.startsWith(old.data)) old.appendData(fresh.data.slice(old.length));
    else old.data = fresh.data;
  } else if (!hasInput(old)) {
    const follows = old.matches(".output") && old.scrollHeight - old.scrollTop - old.clientHeight < 24;
    copyAttributes(old, fresh);
    morphChildren(old, fresh);
    if (follows) old.scrollTop = old.scrollHeight;
  }
}

export function morph(old, fresh) {
  const focused = document.activeElement;
  morphNode(old, fresh);
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true }); // moving a node blurs it
}
