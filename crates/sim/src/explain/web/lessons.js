// The lessons on Dynamo, and the way from each to the next.

import { chosenLooks, navigate } from "./address.js";
import { button, byId, element } from "./dom.js";

/** Quorums, and the rows of table 1 in the Dynamo paper. The ring itself is the subject of those without a close-up. */
export const LESSONS = [
  { scenario: "lesson-partitioning", title: "Consistent hashing", closeUp: "" },
  { scenario: "lesson-quorums", title: "R + W > N", closeUp: "" },
  { scenario: "lesson-versions", title: "Vector clocks", closeUp: "carts" },
  { scenario: "lesson-hints", title: "Hinted handoff", closeUp: "" },
  { scenario: "lesson-merkle", title: "Merkle trees", closeUp: "trees" },
  { scenario: "lesson-gossip", title: "Gossip", closeUp: "members" },
];

/** @param {string} scenario */
export const closeUpOfLesson = (scenario) => LESSONS.find((lesson) => lesson.scenario === scenario)?.closeUp ?? "";

/** @param {string} scenario */
export const openInPlayground = (scenario) => navigate({ scenario });

/** `cartwheel explore` serves each lesson in a folder below its secret. @param {string} scenario */
export function openOnServer(scenario) {
  const [, secret] = location.pathname.split("/");
  const looks = String(new URLSearchParams(chosenLooks()));
  location.assign(`/${secret}/${scenario}/${looks && `#${looks}`}`);
}

/** Adds a lesson's title and its neighbours to its text. @param {string} scenario @param {(scenario: string) => void} open */
export function linkLessons(scenario, open) {
  const index = LESSONS.findIndex((lesson) => lesson.scenario === scenario);
  if (index < 0) return;

  const previous = LESSONS[index - 1];
  const next = LESSONS[index + 1];
  byId("ring-about").classList.add("lesson");
  byId("ring-about").prepend(element("h2", {}, LESSONS[index].title, element("span", {}, ` · lesson ${index + 1} of ${LESSONS.length}`)));
  byId("ring-about").append(element("p", { class: "row" },
    previous ? button(() => open(previous.scenario), { id: "previous-lesson", title: previous.title }, "← Back") : "",
    next ? button(() => open(next.scenario), { id: "next-lesson" }, `Next: ${next.title} →`) : ""));
}
