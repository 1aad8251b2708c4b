// The strings that a source file can produce, as far as its syntax tells.
import { parseSync } from '@swc/core'

/** Stands for a value that is only known at run time. */
export const unknownPart = '…'
/** A template with many conditions has more variants than are worth checking. */
const variantsMax = 256

type SyntaxNode = Readonly<Record<string, unknown>>

const concatenate = (parts: readonly (readonly string[])[]): readonly string[] =>
  parts.reduce(
    (heads, tails) => heads.flatMap(head => tails.map(tail => head + tail)).slice(0, variantsMax),
    [''],
  )

function variantsOf(value: unknown): readonly string[] {
  const node = value as SyntaxNode
  switch (node['type']) {
    case 'StringLiteral':
      return [String(node['value'])]
    case 'JSXText':
      return [String(node['value']).replace(/\s+/g, ' ')]
    case 'ParenthesisExpression':
      return variantsOf(node['expression'])
    case 'ConditionalExpression':
      return [...variantsOf(node['consequent']), ...variantsOf(node['alternate'])]
    case 'BinaryExpression':
      return node['operator'] === '+'
        ? concatenate([node['left'], node['right']].map(variantsOf))
        : [unknownPart]
    case 'TemplateLiteral': {
      // A template literal type has `types` instead.
      const holes = ((node['expressions'] ?? node['types']) as readonly unknown[]).map(variantsOf)
      const texts = node['quasis'] as readonly { readonly cooked: string }[]
      return concatenate(texts.flatMap(({ cooked }, index) => [[cooked], holes[index] ?? ['']]))
    }
    default:
      return [unknownPart]
  }
}

/** Includes templates, concatenations and JSX text, with one string for each branch of a conditional. */
export function stringsOf(source: string, file: string): string[] {
  const found = new Set<string>()
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return
    for (const text of variantsOf(value)) found.add(text)
    for (const child of Object.values(value)) visit(child)
  }
  visit(parseSync(source, { syntax: 'typescript', tsx: file.endsWith('.tsx') }))
  return [...found]
}
