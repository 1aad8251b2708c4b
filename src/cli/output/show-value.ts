// Escapes user data so that a terminal cannot interpret it as control sequences.

/** Escapes a string onto a single line, for a table cell or part of a line. */
export const showText = (text: string): string => escapeLineBreaks(escapeControls(text))

/** Keeps text on one line. Unlike {@link showText}, it accepts painted text; `write` escapes the other control characters. */
export const escapeLineBreaks = (text: string): string => text.replaceAll('\n', '\\n').replaceAll('\t', '\\t')

/** Ends each line with a line break. Text inside a line cannot start another one. */
export const formatLines = (lines: readonly string[]): string =>
  lines.map(line => `${escapeLineBreaks(line)}\n`).join('')

/** Indents every line of a stack trace, so that no line of the error's name or message looks like the CLI's own output. */
export const indentStack = (stack: string): string => stack.replace(/^ {0,4}/gm, '    ')

/** Escapes control characters but keeps line breaks. It uses JSON's escapes, so JSON strings keep their values. */
export const escapeControls = (text: string): string =>
  text.replaceAll(controlCharacters, character =>
    character === '\r' ? '\\r' : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

/** Matches all control characters except tab and newline. Those from 0x80 are single-character escape sequences. */
const controlCharacters = /[^\P{Cc}\t\n]/gu
