// Escapes user data so that a terminal cannot interpret it as control sequences.

/** Escapes a string onto a single line, for a table cell or part of a line. */
export const showText = (text: string): string =>
  escapeControls(text).replaceAll('\n', '\\n').replaceAll('\t', '\\t')

/** Escapes control characters but keeps line breaks. It uses JSON's escapes, so JSON strings keep their values. */
export const escapeControls = (text: string): string =>
  text.replaceAll(controlCharacters, character =>
    character === '\r' ? '\\r' : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

/** Matches all control characters except tab and newline. Those from 0x80 are single-character escape sequences. */
const controlCharacters = /[^\P{Cc}\t\n]/gu
