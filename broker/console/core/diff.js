/** Compares two texts line by line. */

/** @typedef {{kind: "same" | "removed" | "added", text: string}} DiffLine */

/** The limit on the comparison's table. Beyond it, the differing middle of the texts counts as replaced. */
const TABLE_CELLS_MAX = 4_000_000;

/**
 * @param {DiffLine["kind"]} kind
 * @param {string[]} lines
 * @returns {DiffLine[]}
 */
function marked(kind, lines) {
  return lines.map((text) => ({ kind, text }));
}

/**
 * Keeps a longest common subsequence of the lines, and marks the others as removed or added.
 * @param {string[]} before
 * @param {string[]} after
 */
function align(before, after) {
  /** @type {DiffLine[]} */
  const lines = [];
  const width = after.length + 1;
  let [i, j] = [0, 0];
  if ((before.length + 1) * width <= TABLE_CELLS_MAX) {
    // Each cell is the length of the longest common subsequence of the lines from its row and its column on.
    const lengths = new Uint16Array((before.length + 1) * width);
    for (let row = before.length - 1; row >= 0; row--) {
      for (let column = after.length - 1; column >= 0; column--) {
        const cell = row * width + column;
        if (before[row] === after[column]) lengths[cell] = lengths[cell + width + 1] + 1;
        else lengths[cell] = Math.max(lengths[cell + width], lengths[cell + 1]);
      }
    }
    while (i < before.length && j < after.length) {
      const cell = i * width + j;
      const kind = before[i] === after[j] ? "same" : lengths[cell + width] >= lengths[cell + 1] ? "removed" : "added";
      lines.push({ kind, text: kind === "added" ? after[j] : before[i] });
      if (kind !== "added") i++;
      if (kind !== "removed") j++;
    }
  }
  return lines.concat(marked("removed", before.slice(i)), marked("added", after.slice(j)));
}

/**
 * Returns all lines of both texts in order, with the common ones once.
 * @param {string} oldText
 * @param {string} newText
 */
export function diffLines(oldText, newText) {
  const [before, after] = [oldText.split("\n"), newText.split("\n")];
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const middle = align(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  return marked("same", after.slice(0, head)).concat(middle, marked("same", after.slice(after.length - tail)));
}
