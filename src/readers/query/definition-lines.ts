// Removes the properties from a query's file that do not affect its rows, so that editing them keeps the hash of its code.
import { forEachToken } from '../../core/code/lexer.ts'
import { isNamed } from '../../core/code/source-tokens.ts'

/** The values are those of the loaded definition. */
export interface NeutralSettings {
  readonly name: string
  readonly formerly: string
  readonly rebuildOn: string | undefined
  readonly copies: number | undefined
  readonly order: string | undefined
}

/** Returns the text as it was before the query was renamed, and before it had `rebuildOn` or `copies`. */
export function withoutSettings(text: string, settings: NeutralSettings): string {
  const { name, formerly, rebuildOn = 'code', copies } = settings
  let edited = edit(text, 'rebuildOn', rebuildOn)
  if (copies !== undefined) edited = edit(edited, 'copies', String(copies))
  return name === formerly ? edited : edit(edit(edited, 'formerly', formerly), 'name', name, formerly)
}

export const withoutOrder = (text: string): string => edit(text, 'order', 'partition')

/**
 * Removes the last property with this literal value, or replaces the value. A property that is nested deeper than `handle` is
 * not one of the definition. If none is found, the edit counts as changed code, which costs a rebuild at worst.
 */
function edit(text: string, key: string, value: string, replacement?: string): string {
  if (!text.includes(key)) return text
  /** The last five tokens: what precedes a property, its key, the colon, its value, and what follows. */
  const recent: { readonly token: string; readonly start: number }[] = []
  const found: { readonly tokens: typeof recent; readonly depth: number }[] = []
  let [depth, handleDepth] = [0, Number.POSITIVE_INFINITY]
  const beginsProperty = (token = ''): boolean => token === '{' || token === ','
  forEachToken(text, (token, start) => {
    if (depth > 0 && isNamed(token, 'handle') && beginsProperty(recent.at(-1)?.token))
      handleDepth = Math.min(handleDepth, depth)
    if (recent.push({ token, start }) > 5) recent.shift()
    const isWhole =
      beginsProperty(recent[0]?.token) && recent[2]?.token === ':' && [',', '}', 'as'].includes(token)
    if (isWhole && isNamed(recent[1]?.token, key) && isNamed(recent[3]?.token, value))
      found.push({ tokens: [...recent], depth })
    depth += Number(token === '{') - Number(token === '}')
  })
  const [, name, , literal, next] = found.findLast(one => one.depth <= handleDepth)?.tokens ?? []
  if (name === undefined || literal === undefined || next === undefined) return text
  const valueEnd = literal.start + literal.token.length
  if (replacement !== undefined)
    return text.slice(0, literal.start) + literal.token.replace(value, replacement) + text.slice(valueEnd)
  return text.slice(0, name.start).trimEnd() + text.slice(next.token === ',' ? next.start + 1 : valueEnd)
}
