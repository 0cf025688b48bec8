/** Converts the bytes of keys, values and headers to and from text. No conversion parses a number. */

/** @typedef {"json" | "text" | "hex"} Format */
/** @typedef {Uint8Array<ArrayBuffer>} Bytes */

/** Deeper JSON is not indented further, so that the output stays proportional to the input. */
const INDENT_LEVELS_MAX = 24;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s{}[\],:"]+/gs;

/** @param {string} base64 */
export function fromBase64(base64) {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

/** @param {Bytes} bytes */
export function toBase64(bytes) {
  let binary = "";
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(binary);
}

/** @param {Bytes} bytes */
export function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/**
 * Parses pairs of hexadecimal digits, which white space may separate. Returns null for anything else.
 * @param {string} text
 */
export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/**
 * Formats bytes as lines of an offset, 16 bytes and their ASCII characters.
 * @param {Bytes} bytes
 */
export function hexDump(bytes) {
  const lines = [];
  for (let offset = 0; offset < bytes.length; offset += 16) {
    const line = bytes.subarray(offset, offset + 16);
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${offset.toString(16).padStart(8, "0")}  ${toHex(line).padEnd(47)}  ${ascii}`);
  }
  return lines.join("\n");
}

/**
 * Decodes UTF-8 text. Returns null for other bytes, and for control characters that text does not contain.
 * @param {Bytes} bytes
 * @param {boolean} [isTruncated] Whether the last character may be incomplete.
 */
export function toText(bytes, isTruncated = false) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isTruncated });
    return /[^\P{Cc}\t\n\r]/u.test(text) ? null : text;
  } catch {
    return null;
  }
}

/**
 * Decodes any bytes for display. Control characters and overrides of the text direction become visible.
 * @param {Bytes} bytes
 */
export function toVisibleText(bytes) {
  const text = new TextDecoder().decode(bytes);
  return text.replace(/[^\P{Cc}\t\n\r]|[\u202a-\u202e\u2066-\u2069]/gu, (character) => {
    const code = character.charCodeAt(0);
    return code < 32 ? String.fromCharCode(0x2400 + code) : `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

/** @param {string} text */
export function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the most readable format for some bytes.
 * @param {Bytes} bytes
 * @param {boolean} [isTruncated]
 * @returns {Format}
 */
export function detectFormat(bytes, isTruncated = false) {
  const text = toText(bytes, isTruncated);
  if (text === null) return "hex";
  const looksLikeJson = isTruncated ? /^\s*(\{\s*"|\[\s*[[{"\d-])/.test(text) : /^\s*[[{]/.test(text) && isJson(text);
  return looksLikeJson ? "json" : "text";
}

/**
 * Indents JSON by its tokens, each of which is kept as it is written. The text may be truncated.
 * @param {string} text
 * @returns {{kind: "name" | "string" | "literal" | "punctuation", text: string}[]}
 */
export function indentJson(text) {
  const tokens = text.match(JSON_TOKEN) ?? [];
  let depth = 0;
  const lineBreak = () => `\n${"  ".repeat(Math.max(0, Math.min(depth, INDENT_LEVELS_MAX)))}`;
  return tokens.map((token, i) => {
    if (token === "{" || token === "[") {
      depth++;
      return { kind: "punctuation", text: /^[}\]]$/.test(tokens[i + 1]) ? token : token + lineBreak() };
    }
    if (token === "}" || token === "]") {
      depth--;
      return { kind: "punctuation", text: /^[{[]$/.test(tokens[i - 1]) ? token : lineBreak() + token };
    }
    if (token === ",") return { kind: "punctuation", text: token + lineBreak() };
    if (token === ":") return { kind: "punctuation", text: ": " };
    if (token.startsWith('"')) return { kind: tokens[i + 1] === ":" ? "name" : "string", text: token };
    return { kind: "literal", text: token };
  });
}

/**
 * Returns the JSON text of the field at a dotted path, such as `items.0.id`, with its numbers as they are written.
 * @param {string} text JSON, which may be truncated.
 * @param {string} path
 * @returns {string | null} Null unless the text has the whole field.
 */
export function jsonField(text, path) {
  const tokens = text.match(JSON_TOKEN) ?? [];
  /** @type {(string | number)[]} */
  const position = [];
  let [start, depth] = [-1, 0];
  for (const [i, token] of tokens.entries()) {
    const [last, isEnd] = [position.length - 1, /^[,}\]]$/.test(token)];
    if (start >= 0 && isEnd && position.length === depth) return tokens.slice(start, i).join("");
    if (tokens[i + 1] === ":" && isJson(token)) position[last] = String(JSON.parse(token));
    else if (start < 0 && !isEnd && token !== ":" && position.join(".") === path) [start, depth] = [i, position.length];
    const key = position[last];
    if (token === "{" || token === "[") position.push(token === "[" ? 0 : "");
    else if (token === "}" || token === "]") position.pop();
    else if (token === "," && typeof key === "number") position[last] = key + 1;
  }
  return null;
}
