// Quotes a word of a printed command line, so that a shell passes it on unchanged.

export const quoted = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`
