// Converts a TypeScript type and its docstrings to JSON Schema. src/api/README.md describes the docstring tags.
import ts from 'typescript'

export type Schema = Record<string, unknown>

const { TypeFlags } = ts

/** Returns a converter. The types in `names` become references wherever another type contains them. */
export function createConverter(
  checker: ts.TypeChecker,
  names: ReadonlyMap<ts.Type, string>,
): (entry: ts.Symbol) => Schema {
  /** `field` is the property that holds the value, directly or in an array or a record. */
  function refer(type: ts.Type, field: ts.Symbol): Schema {
    // Another instance of a generic interface, such as an event with known data, has the same schema.
    const isInterface = (type.getSymbol()?.flags ?? 0) & ts.SymbolFlags.Interface
    const same = isInterface
      ? [...names.keys()].find(named => named.getSymbol() === type.getSymbol())
      : undefined
    const name = names.get(same ?? type)
    return name === undefined ? convert(type, field) : { $ref: `#/components/schemas/${name}` }
  }

  function convert(type: ts.Type, field: ts.Symbol): Schema {
    if (type.flags & TypeFlags.Unknown) return {}
    if (type.isUnion()) return convertUnion(type, field)
    if (type.flags & TypeFlags.Null) return { type: 'null' }
    if (type.flags & TypeFlags.BooleanLiteral)
      return { type: 'boolean', const: type === checker.getTrueType() }
    if (type.isStringLiteral()) return { type: 'string', const: type.value }
    if (type.flags & TypeFlags.String) return convertString(field)
    if (type.flags & TypeFlags.Number) return convertNumber(field)
    const item = checker.isArrayType(type) ? type.getNumberIndexType() : undefined
    if (item !== undefined) return { type: 'array', items: refer(item, field) }
    const isObject = type.flags & (TypeFlags.Object | TypeFlags.Intersection)
    if (isObject && type.getCallSignatures().length === 0 && !checker.isTupleType(type))
      return convertObject(type, field)
    throw new Error(`${locate(field)} has the type ${checker.typeToString(type)}, which has no JSON Schema`)
  }

  function convertUnion(union: ts.UnionType, field: ts.Symbol): Schema {
    const members = union.types.filter(({ flags }) => !(flags & TypeFlags.Undefined))
    const values = members.filter(({ flags }) => !(flags & TypeFlags.Null))
    // An optional or nullable field has a new union, which hides the named one.
    const whole = checker.getNonNullableType(union)
    const options = whole !== union && names.has(whole) ? [refer(whole, field)] : optionsOf(values, field)
    if (values.length < members.length) options.push({ type: 'null' })
    if (options.length === 1 && options[0] !== undefined) return options[0]
    if (options.every(option => Object.keys(option).join() === 'type'))
      return { type: options.map(option => option['type']) }
    return { [isDiscriminated(members) ? 'oneOf' : 'anyOf']: options }
  }

  /** Combines string literals into an enumeration, and `true` and `false` into a boolean. */
  function optionsOf(members: readonly ts.Type[], field: ts.Symbol): Schema[] {
    const strings = members.filter(member => member.isStringLiteral())
    const booleans = members.filter(({ flags }) => flags & TypeFlags.BooleanLiteral)
    const combined = [strings, booleans].filter(group => group.length > 1).flat()
    return [
      // The compiler's order depends on unrelated code.
      ...(strings.length > 1 ? [{ type: 'string', enum: strings.map(({ value }) => value).sort() }] : []),
      ...(booleans.length > 1 ? [{ type: 'boolean' }] : []),
      ...members.filter(member => !combined.includes(member)).map(member => refer(member, field)),
    ]
  }

  function isDiscriminated(members: readonly ts.Type[]): boolean {
    const tagOf = (member: ts.Type, name: string): string | undefined => {
      const property = member.getProperty(name)
      const type = property && checker.getTypeOfSymbol(property)
      return type?.isStringLiteral() ? type.value : undefined
    }
    return (members[0]?.getProperties() ?? []).some(({ name }) => {
      const tags = new Set(members.map(member => tagOf(member, name)))
      return tags.size === members.length && !tags.has(undefined)
    })
  }

  function convertObject(type: ts.Type, field: ts.Symbol): Schema {
    const record = (propertyNames: Schema, value: ts.Type): Schema => ({
      type: 'object',
      propertyNames,
      additionalProperties: refer(value, field),
    })
    const value = type.getStringIndexType()
    if (value !== undefined) return record({ type: 'string' }, value)
    const fields = type.getProperties().filter(one => !tagsOf(one).has('internal'))
    const [first] = fields
    if (first !== undefined && tagsOf(field).has('record')) {
      const keys = { type: 'string', enum: fields.map(({ name }) => name).sort() }
      return record(keys, checker.getNonNullableType(checker.getTypeOfSymbol(first)))
    }
    const required = fields.filter(one => !(one.flags & ts.SymbolFlags.Optional)).map(({ name }) => name)
    return {
      type: 'object',
      properties: Object.fromEntries(fields.map(one => [one.name, convertField(one, refer)])),
      ...(required.length > 0 && { required }),
    }
  }

  /** A field without a docstring takes that of its type, unless the type has a schema of its own. */
  function convertField(field: ts.Symbol, toSchema: typeof convert): Schema {
    const type = checker.getTypeOfSymbol(field)
    const schema = toSchema(type, field)
    const value = checker.getNonNullableType(type)
    const isReferred = toSchema === refer && names.has(value)
    const description = textOf(field) || (isReferred ? '' : textOf(value.aliasSymbol ?? value.getSymbol()))
    return { ...schema, ...(description !== '' && { description }) }
  }

  function textOf(symbol: ts.Symbol | undefined): string {
    // The docstrings of `Record` and `Omit` say nothing about a response.
    if (symbol?.declarations?.some(node => node.getSourceFile().isDeclarationFile)) return ''
    return ts
      .displayPartsToString(symbol?.getDocumentationComment(checker))
      .replace(/\{@link ([^}]+?)\s*\}/g, '`$1`')
      .replace(/(?<!\n)\n(?!\n|- ) */g, ' ')
  }

  return entry => convertField(entry, convert)
}

function convertString(field: ts.Symbol): Schema {
  const format = tagsOf(field).get('format')
  return { type: 'string', ...(format !== undefined && { format }) }
}

function convertNumber(field: ts.Symbol): Schema {
  // The tag of a field also covers the fields of an object type that is written in place.
  const outer = ts.findAncestor(field.declarations?.[0]?.parent, ts.isPropertySignature)
  const tags = tagsOf(field)
  const isCount = tags.has('count') || (outer !== undefined && tagsIn(outer).has('count'))
  const text = tags.get('minimum') ?? (isCount ? '0' : undefined)
  if (text !== undefined && !/^-?\d+(\.\d+)?$/.test(text))
    throw new Error(`${locate(field)} has "@minimum ${text}". Write a number, after the description.`)
  return { type: isCount ? 'integer' : 'number', ...(text !== undefined && { minimum: Number(text) }) }
}

const tagsIn = (node: ts.Node | undefined): ReadonlyMap<string, string> =>
  new Map(
    (node === undefined ? [] : ts.getJSDocTags(node)).map(({ tagName, comment }) => [
      tagName.text,
      ts.getTextOfJSDocComment(comment)?.trim() ?? '',
    ]),
  )

const tagsOf = (field: ts.Symbol): ReadonlyMap<string, string> => tagsIn(field.declarations?.[0])

const locate = (field: ts.Symbol): string =>
  `${field.name} in ${field.declarations?.[0]?.getSourceFile().fileName ?? 'a mapped type'}`
