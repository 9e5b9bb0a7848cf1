// Forms: no double submission, filters that apply while typing, and selection of rows.
import { show } from "./live.js";

// Ticked rows stay selected while a filter hides them.
const selected = new Set();
const boxes = () => [...document.querySelectorAll("[data-select]")];
let typing;

const queryOf = (form) => String(new URLSearchParams([...new FormData(form)].filter(([, value]) => value)));

function filter(form) {
  clearTimeout(typing);
  const query = queryOf(form);
  show(form.getAttribute("action") + (query && `?${query}`));
}

// The link still has the earlier filter while the list is loading.
function filterDownload({ target }) {
  const link = target.closest("#download"), form = document.querySelector("[data-filter]");
  if (link && form) link.search = queryOf(form);
}

function showSelection() {
  const rows = boxes(), all = document.querySelector("[data-select-all]");
  for (const box of rows) box.checked = selected.has(box.value);
  if (all) {
    all.checked = rows.length > 0 && rows.every((box) => box.checked);
    all.indeterminate = !all.checked && rows.some((box) => box.checked);
  }
  const count = document.querySelector("[data-selected]");
  const text = `${selected.size} selected`;
  if (count && count.textContent !== text) count.textContent = text;
}

function onInput({ target }) {
  if (target.matches("[data-select], [data-select-all]")) {
    for (const box of target.matches("[data-select]") ? [target] : boxes()) {
      selected[target.checked ? "add" : "delete"](box.value);
    }
    showSelection();
  } else if (target.form?.matches("[data-filter]")) {
    clearTimeout(typing);
    typing = setTimeout(filter, 120, target.form);
  }
}

function onSubmit(event) {
  const form = event.target;
  if (event.defaultPrevented) return;
  if (form.matches("[data-filter]")) {
    event.preventDefault();
    filter(form);
  } else if (form.ariaBusy) {
    event.preventDefault();
  } else if (form.matches("[method=post]")) {
    form.ariaBusy = "true";
    setTimeout(() => (form.ariaBusy = null), 3000); // a download leaves the page in place
  }
}

// Sorting and paging would lose the selection if they loaded a new page.
async function onClick(event) {
  const link = event.target.closest("form:has([data-selected]) :is(thead a, a[rel])");
  if (!link || !selected.size || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  await show(link.getAttribute("href"));
  scrollTo(0, 0);
}

// Without HTTPS a browser has no clipboard; the text is then left selected.
async function copy({ target }) {
  const button = target.closest("[data-copy]"), source = button && document.getElementById(button.dataset.copy);
  if (!source) return;
  getSelection().selectAllChildren(source);
  try {
    await navigator.clipboard.writeText(source.textContent);
    button.textContent = "Copied";
  } catch {
    button.textContent = "Selected; press Ctrl+C";
  }
}

function addSelection({ target, formData }) {
  const name = target.querySelector("[data-selected]")?.dataset.selected;
  if (!name) return;
  formData.delete(name);
  for (const value of selected) formData.append(name, value);
}

function unfold(field) {
  for (let fold = field?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
}

export function start() {
  document.addEventListener("input", onInput);
  document.addEventListener("click", onClick);
  document.addEventListener("click", copy);
  document.addEventListener("click", filterDownload);
  document.addEventListener("submit", onSubmit);
  // A browser cannot point at a field that is folded away, and would refuse the form without a word.
  document.addEventListener("invalid", ({ target }) => unfold(target), true);
  document.addEventListener("formdata", addSelection);
  document.addEventListener("console:refreshed", showSelection);
  for (const box of boxes()) if (box.checked) selected.add(box.value);
  showSelection();
  const invalid = document.querySelector("[aria-invalid=true]");
  unfold(invalid);
  invalid?.focus();
}
