// Keeps the elements with `data-live` current by fetching the page again after a change.
import { morph } from "./morph.js";
import { listen } from "./stream.js";

const page = document.body.dataset;
// Milliseconds between two refreshes: at least, and at most if the stream's event of every five minutes is lost.
const PAUSE = 700, LONGEST = 330_000;
let outdated = false, running = false, online = true, timer;

function showConnection(good) {
  const badge = document.getElementById("connection");
  const text = good ? "Live" : "Offline";
  if (badge.textContent === text) return;
  badge.className = `badge dot ${good ? "ok" : "unknown"}`;
  badge.textContent = text;
  badge.title = good ? "This page updates itself." : "This page may be out of date. Reconnecting.";
}

async function refresh() {
  const source = page.source;
  const response = await fetch(source, { headers: { "X-Console-Refresh": "1" }, signal: AbortSignal.timeout(30_000) });
  if (response.redirected || [401, 403, 404].includes(response.status)) return location.assign(source);
  if (!response.ok) throw new Error(`status ${response.status}`);
  const text = await response.text();
  if (source !== page.source) return; // the filter has changed meanwhile
  const fresh = new DOMParser().parseFromString(text, "text/html");
  await new Promise((resolve) => setTimeout(resolve)); // two short tasks in place of a long one
  if (source !== page.source) return;
  page.rendered = fresh.body.dataset.rendered;
  for (const region of document.querySelectorAll("[data-live][id]:not([data-live] *)")) {
    const replacement = fresh.getElementById(region.id);
    if (replacement) morph(region, replacement);
  }
  document.dispatchEvent(new Event("console:refreshed"));
}

async function tryRefresh() {
  let delay = LONGEST;
  try {
    await refresh();
    showConnection(online);
  } catch {
    showConnection(false);
    delay = 5000;
  }
  clearTimeout(timer);
  timer = setTimeout(invalidate, delay);
}

async function catchUp() {
  if (running || !page.source || !document.querySelector("[data-live]")) return;
  running = true;
  while (outdated && !document.hidden) {
    outdated = false;
    await tryRefresh();
    await new Promise((resolve) => setTimeout(resolve, PAUSE));
  }
  running = false;
}

export function invalidate() {
  outdated = true;
  catchUp();
}

/** Show the same page with another query. */
export function show(address) {
  page.source = address;
  history.replaceState(null, "", address);
  return tryRefresh();
}

function receive({ scope, at }) {
  const wasOnline = online;
  online = scope !== "offline";
  showConnection(online);
  if (!online) return wasOnline && invalidate(); // finds out whether the session has ended
  if (scope === "start" && wasOnline && at < Number(page.rendered)) return;
  document.dispatchEvent(new CustomEvent("console:changed", { detail: { scope } }));
  if (scope !== "progress" || document.querySelector("[data-live]:not([data-live=state])")) invalidate();
}

function listenWhileVisible() {
  let stop;
  const follow = () => {
    stop?.();
    stop = document.hidden ? null : listen(receive);
  };
  document.addEventListener("visibilitychange", follow);
  follow();
}

function listenInWorker() {
  const name = `console ${page.user}`;
  const worker = new SharedWorker(new URL("stream.js", import.meta.url), { type: "module", name });
  worker.addEventListener("error", listenWhileVisible);
  new BroadcastChannel(name).onmessage = worker.port.onmessage = (event) => receive(event.data);
}

export function start() {
  if ("SharedWorker" in window) listenInWorker();
  else listenWhileVisible();
  document.addEventListener("visibilitychange", catchUp);
  window.addEventListener("pageshow", (event) => event.persisted && invalidate());
  timer = setTimeout(invalidate, LONGEST);
}
