import * as form from "./form.js";
import * as live from "./live.js";
import * as palette from "./palette.js";

const page = document.body.dataset;
const UNITS = [[86400, "d"], [3600, "h"], [60, "min"]];
// Ages follow the clock of the server, which may differ from the browser's.
const skew = Number(page.rendered) - Date.now();

const scrolled = new WeakSet();

function scrollNewOutputs() {
  for (const output of document.querySelectorAll("#stdout, #stderr")) {
    if (output.closest("details:not([open])")) continue;
    if (!scrolled.has(output)) output.scrollTop = output.scrollHeight;
    scrolled.add(output);
  }
}

function updateAges() {
  for (const time of document.querySelectorAll("time[data-ago]")) {
    const seconds = (Date.now() + skew - Date.parse(time.dateTime)) / 1000;
    const [length, unit] = UNITS.find(([length]) => seconds >= length) ?? [];
    if (unit) time.textContent = `${Math.floor(seconds / length)} ${unit} ago`;
  }
}

// The server writes times in this zone from the next page on.
document.cookie = `nanny_zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}; path=/; max-age=31536000; samesite=lax`;
// After a refused or declined form, a reload must not send it again.
if ("redisplayed" in page) history.replaceState(null, "", page.source);
// Single sign-on gives API clients their token in the fragment; an address that is passed on must not have it.
if (location.hash.includes("access_token=")) history.replaceState(null, "", location.pathname + location.search);
form.start();
if (page.user) {
  live.start();
  palette.start();
  setInterval(updateAges, 20_000);
  scrollNewOutputs();
  document.addEventListener("console:refreshed", scrollNewOutputs);
  document.addEventListener("toggle", scrollNewOutputs, true);
}
