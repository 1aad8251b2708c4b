// Splits JavaScript or TypeScript into tokens, so that no caller mistakes a comment or the text of a string for code.
import jsTokens from 'js-tokens'

/** The tokens as they are written, without white space and comments. A string keeps its quotes, so it equals no name. */
export type Tokens = readonly string[]

const trivia = /^(WhiteSpace|LineTerminatorSequence)$|Comment$/

/** Returns each token with its offset in the source. Code with syntax errors still has tokens. */
export function locateTokens(source: string): readonly { readonly token: string; readonly start: number }[] {
  const found = []
  let start = 0
  for (const { type, value } of jsTokens(source)) {
    if (!trivia.test(type)) found.push({ token: value, start })
    start += value.length
  }
  return found
}

export const tokensOf = (source: string): Tokens => locateTokens(source).map(({ token }) => token)

/** Returns the text of a string, or of a template without substitutions. Escapes stay as they are written. */
export const literalOf = (token = ''): string | undefined =>
  token.length > 1 && `'"\``.includes(token.charAt(0)) && token.endsWith(token.charAt(0))
    ? token.slice(1, -1)
    : undefined

/** Whether the token is this name, with or without quotes. */
export const isNamed = (token: string | undefined, name: string): boolean =>
  (literalOf(token) ?? token) === name

/** Returns the index after each occurrence of the sequence. */
export const indexesAfter = (tokens: Tokens, ...sequence: Tokens): readonly number[] =>
  [...tokens.keys()]
    .filter(index => sequence.every((token, offset) => tokens[index + offset] === token))
    .map(index => index + sequence.length)

/** Returns the string at this index, unless it only begins a longer expression. */
export const wholeLiteralAt = (tokens: Tokens, index: number): string | undefined =>
  [',', ')', '}'].includes(tokens[index + 1] ?? '') ? literalOf(tokens[index]) : undefined
