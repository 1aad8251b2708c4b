// Makes up data for a JSON Schema. The data need not be valid, because a command that is refused only proves nothing.
import { isRecord } from './state-difference.ts'

/** Recursive schemas end here. */
const depthMax = 6

const formats: Readonly<Record<string, (variant: number) => string>> = {
  email: variant => `sample${variant}@example.org`,
  uuid: variant => `00000000-0000-4000-8000-00000000000${variant}`,
  uri: variant => `https://example.org/${variant}`,
  date: variant => `2030-01-0${variant + 1}`,
  'date-time': variant => `2030-01-0${variant + 1}T00:00:00Z`,
}

/** The two variants differ in every value that the schema leaves open. */
export function sampleData(schema: unknown, variant: 0 | 1, depth = 0): unknown {
  if (!isRecord(schema) || depth > depthMax) return `sample${variant}`
  const { type, enum: values, anyOf, oneOf, properties, items, format, minimum, minLength } = schema
  if ('const' in schema) return schema['const']
  if (Array.isArray(values)) return values[variant % values.length]
  const alternatives = anyOf ?? oneOf
  if (Array.isArray(alternatives)) return sampleData(alternatives[0], variant, depth + 1)
  switch ([type].flat()[0]) {
    case 'object':
      return Object.fromEntries(
        Object.entries(properties ?? {}).map(([name, part]) => [name, sampleData(part, variant, depth + 1)]),
      )
    case 'array':
      return [sampleData(items, variant, depth + 1)]
    case 'integer':
    case 'number':
      return Math.max(1, Number(minimum ?? 1)) + variant
    case 'boolean':
      return variant === 0
    case 'null':
      return null
    default:
      return formats[String(format)]?.(variant) ?? `s${variant}`.padEnd(Number(minLength ?? 0), 's')
  }
}
