// The stream of changes. A browser allows six connections to an HTTP/1.1 host, so all tabs share one through a worker.

/** Call `report` with each change and each loss of the connection; return a function that ends the stream. */
export function listen(report) {
  let source, timer;
  const retry = (delay) => {
    clearTimeout(timer);
    timer = setTimeout(open, delay);
  };
  function open() {
    source = new EventSource(new URL("../../live", import.meta.url));
    source.addEventListener("change", (event) => report(JSON.parse(event.data)));
    source.addEventListener("error", () => {
      source.close(); // the browser itself gives up after a status such as 503
      report({ scope: "offline" });
      retry(2000 + Math.random() * 3000);
    });
  }
  open();
  return () => {
    clearTimeout(timer);
    source.close();
  };
}

if ("SharedWorkerGlobalScope" in self) {
  const channel = new BroadcastChannel(self.name);
  let last;
  listen((message) => channel.postMessage((last = message)));
  self.addEventListener("connect", ({ ports }) => {
    if (last?.at) ports[0].postMessage({ ...last, scope: "start" });
  });
}
