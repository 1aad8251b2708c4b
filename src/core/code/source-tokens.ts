// Reads JavaScript or TypeScript as tokens, so that no caller mistakes a comment or the text of a string for code.
import { forEachToken } from './lexer.ts'

/** The tokens as they are written, without white space and comments. A string keeps its quotes, so it equals no name. */
export type Tokens = readonly string[]

/** For a module that may be large, such as any import of a plugin, use `forEachToken` instead. */
export function tokensOf(source: string, file?: string): Tokens {
  const tokens: string[] = []
  forEachToken(source, token => tokens.push(token), file)
  return tokens
}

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
