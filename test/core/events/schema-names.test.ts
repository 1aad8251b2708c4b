// The kinds of schemas that `stored-type/` names are compared with those that each library has.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ZodFirstPartyTypeKind } from 'zod/v3'
import { checkout } from '../../support/test-files.ts'

const read = (path: string): string => readFileSync(join(checkout, path), 'utf8')
const found = (text: string, pattern: RegExp): Set<string> =>
  new Set(Array.from(text.matchAll(pattern), ([, name]) => name))
const casesIn = (file: string) => found(read(`src/core/events/stored-type/${file}`), /case '(\w+)'/g)
const sorted = (names: Set<string>): string => [...names].sort().join(' ')

// A kind without a case is judged by running it. That is right only if it has no parts that JSON can hold.
t.test('every kind of zod has a case, or is judged by zod', async t => {
  const [, kinds] = /interface \$ZodTypeDef \{\s*type: (.*)/.exec(
    read('node_modules/zod/v4/core/schemas.d.ts'),
  )
  const ofZod3 = Object.keys(ZodFirstPartyTypeKind).map(name => name.replace('Zod', '').toLowerCase())
  const [all, cases] = [found(kinds, /"(\w+)"/g).union(new Set(ofZod3)), casesIn('zod-shape.ts')]
  t.equal(sorted(cases.difference(all)), '')
  // `z.int()` has the kind `number`.
  t.equal(sorted(all.difference(cases)), 'bigint date file function int map nan promise set success symbol')
})

t.test('every kind of Valibot has a case, or is judged by Valibot', async t => {
  const source = read('node_modules/valibot/dist/index.mjs')
  const [schemas, actions] = ['schema', 'transformation'].map(kind =>
    found(source, new RegExp(`kind: "${kind}",\\s*type: "(\\w+)"`, 'g')),
  )
  const cases = casesIn('valibot-shape.ts')
  t.equal(sorted(cases.difference(schemas).difference(actions)), '')
  t.equal(
    sorted(schemas.difference(cases)),
    'bigint blob date file function instance map nan promise set symbol',
  )
})
