// Enter sends a question, and the page follows new messages unless the reader has scrolled away.
const question = document.querySelector("#composer textarea");
const latest = () => [...document.querySelectorAll("#messages > article")].at(-1);
let shown = latest();

// On a touch screen Enter is the only way to add a line, and focus would cover the answer with the keyboard.
if (question && matchMedia("(pointer: coarse)").matches === false) {
  question.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    if (question.value.trim()) question.form.requestSubmit();
  });
  addEventListener("load", () => question.focus({ preventScroll: true }));
}

if (!location.hash && !document.getElementById("error")) shown?.scrollIntoView();

document.addEventListener("console:refreshed", () => {
  if (shown !== latest() && shown?.getBoundingClientRect().top < innerHeight) {
    (shown.matches(".user") ? shown : latest()).scrollIntoView();
  }
  shown = latest();
});
