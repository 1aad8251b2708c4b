// Removes the properties from a query's file that do not affect its rows, so that editing them keeps the hash of its code.
import { isNamed, locateTokens } from '../../core/source-tokens.ts'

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
  const located = locateTokens(text)
  const tokenAt = (index: number): string => located[index]?.token ?? ''
  const endOf = (index: number): number => (located[index]?.start ?? 0) + tokenAt(index).length
  const found: { readonly index: number; readonly depth: number }[] = []
  let [depth, handleDepth] = [0, Number.POSITIVE_INFINITY]
  for (const [index, { token }] of located.entries()) {
    depth += Number(token === '{') - Number(token === '}')
    if (!['{', ','].includes(tokenAt(index - 1))) continue
    if (isNamed(token, 'handle') && depth > 0) handleDepth = Math.min(handleDepth, depth)
    const isWhole = tokenAt(index + 1) === ':' && [',', '}', 'as'].includes(tokenAt(index + 3))
    if (isWhole && isNamed(token, key) && isNamed(tokenAt(index + 2), value)) found.push({ index, depth })
  }
  const { index } = found.findLast(one => one.depth <= handleDepth) ?? {}
  if (index === undefined) return text
  const valueEnd = endOf(index + 2)
  if (replacement !== undefined)
    return (
      text.slice(0, located[index + 2]?.start) +
      tokenAt(index + 2).replace(value, replacement) +
      text.slice(valueEnd)
    )
  const end = tokenAt(index + 3) === ',' ? endOf(index + 3) : valueEnd
  return text.slice(0, located[index]?.start).trimEnd() + text.slice(end)
}
