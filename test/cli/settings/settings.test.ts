// Settings: which source wins, and what is said about values that are wrong.

import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { readToken } from '../../../src/cli/settings/secret-files.ts'
import { loadSettings } from '../../../src/cli/settings/settings.ts'
import type { GlynError } from '../../../src/core/errors.ts'
import { createFolder, createMemoryIo } from '../../support/memory-io.ts'
import { isWindows } from '../../support/platforms.ts'

const keys = [
  'topic',
  'scope',
  'partitions',
  'replicas',
  'listen',
  'bootstrap',
  'mdns',
  'http',
  'log-level',
] as const
const peer = '/ip4/10.0.0.1/tcp/4001/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X'

async function load(
  t: Test,
  given: { flags?: Record<string, unknown>; env?: Record<string, string>; yaml?: string } = {},
) {
  const cwd = await createFolder(t)
  if (given.yaml !== undefined) {
    await mkdir(join(cwd, 'config'))
    await writeFile(join(cwd, 'config', 'glyn.yaml'), given.yaml)
  }
  return () => loadSettings(keys, { flags: given.flags ?? {}, env: given.env ?? {}, cwd })
}

t.test('a syntax error in glyn.yaml is the only complaint about that file', async t => {
  const read = await load(t, { yaml: 'topic: bank\npartitions: [4\n' })
  t.throws(read, { message: /^glyn.yaml is "[^\n]* at line \d, column \d+" [^\n]*$/ })
})

t.test('a setting whose default is off accepts that word', async t => {
  const cwd = await createFolder(t)
  await mkdir(join(cwd, 'config'))
  const yaml = 'archive: s3://bucket\nkeysTo: off\ncompressAfter: off\nkeepLocal: off\n'
  await writeFile(join(cwd, 'config', 'glyn.yaml'), yaml)
  const names = ['archive', 'keys-to', 'compress-after', 'keep-local'] as const
  const { settings } = loadSettings(names, { flags: { archive: 'off' }, env: {}, cwd })
  t.strictSame(
    names.map(name => settings[name]),
    names.map(() => undefined),
  )
})

t.test('a location may be a path', async t => {
  const cwd = await createFolder(t)
  await mkdir(join(cwd, 'old #1'))
  const read = (archive: string) =>
    loadSettings(['archive'], { flags: { archive }, env: { HOME: cwd }, cwd }).settings.archive
  for (const path of ['./new', '~/new', join(cwd, 'new')])
    t.equal(read(path), pathToFileURL(join(cwd, 'new')).href, path)
  t.equal(read('old #1'), pathToFileURL(join(cwd, 'old #1')).href)
  t.throws(() => read('bucket/prefix'), /archive is "bucket.prefix" .* such as \.\/archive/)
})

t.test('flags win over the environment, that over glyn.yaml, that over defaults', async t => {
  const read = await load(t, {
    flags: { topic: 'from_flag' },
    env: {
      GLYN_TOPIC: 'from_env',
      GLYN_SCOPE: 'from_env',
      GLYN_LISTEN: '/ip4/127.0.0.1/tcp/1, /ip4/127.0.0.1/tcp/2',
    },
    yaml: 'topic: from_yaml\nscope: from_yaml\npartitions: 8\nlogLevel: warn\nhttp: null\n',
  })
  const { settings, configDirectory } = read()
  t.match(settings, {
    topic: 'from_flag',
    scope: 'from_env',
    partitions: 8,
    replicas: 3,
    listen: ['/ip4/127.0.0.1/tcp/1', '/ip4/127.0.0.1/tcp/2'],
    mdns: false,
    'log-level': 'warn',
  })
  t.equal(settings.http, undefined)
  t.match(configDirectory, /config$/)
})

t.test('all complaints come at once, each with key, source, value and what is allowed', async t => {
  const read = await load(t, {
    flags: { replicas: '2', bootstrap: ['node-1'] },
    env: { GLYN_PARTITIONS: 'many' },
    yaml: 'topik: bank\nlogLevel: loud\n',
  })
  let error: GlynError | undefined
  try {
    read()
  } catch (caught) {
    error = caught as GlynError
  }
  t.equal(error?.code, 'INVALID_CONFIGURATION')
  for (const text of [
    /topik is "bank" \(from .*glyn\.yaml\); allowed: topic \(did you mean that\?\)/,
    /topic is missing: set it with --topic, GLYN_TOPIC or glyn\.yaml/,
    /partitions is "many" \(from GLYN_PARTITIONS\); allowed: a whole number from 1 to 1024/,
    /replicas is "2" \(from --replicas\); allowed: an odd number from 1 to 7/,
    /bootstrap is \["node-1"\] \(from --bootstrap\); allowed: host:port, such as node-1:4001/,
    /log-level is "loud" \(from glyn\.yaml\); allowed: debug, info/,
  ]) {
    t.match(error?.message, text)
  }
  t.match(error?.details, { complaints: { length: 6 } })
})

t.test('values that are allowed pass, values that are not do not', async t => {
  const cases: [string, unknown, boolean][] = [
    ['partitions', '0', false],
    ['partitions', '1.5', false],
    ['partitions', '1025', false],
    ['replicas', '5', true],
    ['http', '127.0.0.1:8080', true],
    ['http', '[::1]:0', true],
    ['http', '8080', false],
    ['http', 'host:70000', false],
    ['bootstrap', [peer], true],
    ['bootstrap', peer, true],
    ['bootstrap', 'node-1:4001, [fd77::1]:4001, /dns4/node-1/tcp/4001', true],
    ['bootstrap', 'node-1:4001, node-2', false],
    ['listen', ['tcp://127.0.0.1'], false],
    ['listen', ['127.0.0.1:4001', '[::1]:0', 'localhost:4001'], true],
    ['listen', ['127.0.0.1:65536'], false],
    ['listen', ['4001'], false],
    ['listen', [], false],
    ['mdns', true, true],
    ['mdns', 'yes', false],
    ['topic', 'with blank', false],
  ]
  for (const [key, value, isAllowed] of cases) {
    const read = await load(t, { flags: { topic: 'bank', [key]: value } })
    if (isAllowed) t.doesNotThrow(read, `${key} ${value}`)
    else t.throws(read, { code: 'INVALID_CONFIGURATION' }, `${key} ${value}`)
  }
})

t.test('a variable that was meant to be a setting is refused, also where that one is set', async t => {
  const yaml = await readFile(new URL('../../../config/glyn.yaml', import.meta.url), 'utf8')
  const read = (env: Record<string, string>) => load(t, { yaml, env }).then(run => run())
  for (const [variable, meant] of Object.entries({
    GLYN_PARTITONS: 'GLYN_PARTITIONS',
    GLYN_PARTITION: 'GLYN_PARTITIONS',
    GLYN_LOG: 'GLYN_LOG_LEVEL',
    GLYN_LOGLEVEL: 'GLYN_LOG_LEVEL',
    GLYN_CONFG: 'GLYN_CONFIG',
    GLYN_TOPCI: 'GLYN_TOPIC',
    GLYN_NODE_TOPIC: 'GLYN_TOPIC',
    GYLN_TOPIC: 'GLYN_TOPIC',
    glyn_topic: 'GLYN_TOPIC',
    GLYN_HTTP_TOKN: 'GLYN_HTTP_TOKEN',
    GLYN_HTTP_TOKNE: 'GLYN_HTTP_TOKEN',
    GLYN_TOKEN: 'GLYN_HTTP_TOKEN',
    GLYN_API_TOKEN: 'GLYN_HTTP_TOKEN',
    GLYN_HTTP_PASSWORD: 'GLYN_HTTP_TOKEN',
  })) {
    const refused = {
      code: 'INVALID_CONFIGURATION',
      message: `${variable} is "…" (from the environment); allowed: ${meant} (did you mean that?). If it is your own variable, give it a less similar name`,
    }
    await t.rejects(read({ [variable]: 'secret' }), refused, variable)
    await t.rejects(read({ [variable]: 'secret', [meant]: 'bank' }), { message: /did you mean/ }, meant)
  }
})

t.test('a variable that lacks the end of a setting is refused', async t => {
  const sources = { flags: {}, env: { GLYN_CODE: '7' }, cwd: await createFolder(t) }
  t.throws(() => loadSettings(['code-timeout'], sources), { message: /allowed: GLYN_CODE_TIMEOUT/ })
})

t.test('variables of plugins and of Kubernetes are no mistakes, and the former are told', async t => {
  const read = (env: Record<string, string>) =>
    load(t, { flags: { topic: 'bank' }, env }).then(run => run().unknownVariables)
  const own = {
    GLYN_SOMETHING: '1',
    GLYN_IMAGE: 'x',
    GLYN_STAGE: 'production',
    GLYN_GAME: 'chess',
    GLYN_STRIPE_TOKEN: 'x',
    GLYN_HTTP_PROXY: 'http://proxy',
    GLYN_CLIENT_ID: '7',
    GLYN_SMTP_PORT: '25',
  }
  t.strictSame(await read({ ...own, GLEN_HOME: '/home/glen', TOPIC: 'x' }), Object.keys(own))
  const ofKubernetes = {
    GLYN_SERVICE_HOST: '10.0.0.1',
    GLYN_SERVICE_PORT_HTTP: '80',
    GLYN_PORT: 'tcp://10.0.0.1:80',
    GLYN_PORT_80_TCP_ADDR: '10.0.0.1',
    GLYN_HTTP_TOKEN: 'x',
  }
  t.strictSame(await read(ofKubernetes), [])
})

t.test('files and values as people save them', async t => {
  const cwd = await createFolder(t)
  await mkdir(join(cwd, 'config'))
  const yaml = 'topic: buro\r\n'
  const readTopic = async (bytes: Buffer) => {
    await writeFile(join(cwd, 'config', 'glyn.yaml'), bytes)
    return loadSettings(['topic'], { flags: {}, env: {}, cwd }).settings.topic
  }
  for (const text of [yaml, `\ufeff${yaml}`])
    await t.rejects(readTopic(Buffer.from(text, 'utf16le')), {
      message: /is not UTF-8 text.*save it as UTF-8/,
    })
  t.equal(await readTopic(Buffer.from(`\ufeff${yaml}`)), 'buro')
  const io = createMemoryIo(cwd, { env: { GLYN_HTTP_TOKEN: 'secret\n' } })
  t.equal(await readToken(io, undefined), 'secret')
  t.equal(await readToken(createMemoryIo(cwd, { env: { GLYN_HTTP_TOKEN: '""' } }), undefined), undefined)
  const broken = createMemoryIo(cwd, { env: { GLYN_HTTP_TOKEN: 'sec\nret' } })
  await t.rejects(readToken(broken, undefined), {
    message: 'GLYN_HTTP_TOKEN does not contain a valid access token; allowed: one line without spaces',
  })
  await writeFile(join(cwd, 'token'), Buffer.from('\ufeffsecret\r\n', 'utf16le'))
  await t.rejects(readToken(io, 'token'), { message: /cannot be read: the file is not UTF-8 text/ })
  await writeFile(join(cwd, 'token'), '\ufeffsecret\r\n')
  t.equal(await readToken(io, 'token'), 'secret')
  const named = (name: string) => () =>
    loadSettings(['name'], { flags: { name }, env: {}, cwd }).settings.name
  t.equal(named('Büro 2')(), 'Büro 2')
  for (const name of ['', 'a\nb', 'x'.repeat(129)]) t.throws(named(name), { code: 'INVALID_CONFIGURATION' })
})

const all = ['topic', 'data-dir', 'name', 'zone', 'partitions', 'mdns', 'bootstrap', 'expect'] as const

t.test('a variable means the same with the quotes and line ends that tools leave on it', async t => {
  const cwd = await createFolder(t)
  const read = (env: Record<string, string>) =>
    loadSettings(all, { flags: { topic: 'bank' }, env: { HOME: '/home/ann', ...env }, cwd }).settings
  const bootstrap = ['node-1:4001', '10.0.0.2:4001']
  for (const [name, text, expected] of [
    ['data-dir', '"./history"', './history'],
    ['data-dir', "'./history'", './history'],
    ['data-dir', './history\r', './history'],
    ['data-dir', './history ', './history'],
    ['data-dir', '\u201c./history\u201d', './history'],
    ['data-dir', '~/history', '/home/ann/history'],
    ['data-dir', '"~/history"\r', '/home/ann/history'],
    ['data-dir', '~', '/home/ann'],
    ['data-dir', './it is~here', './it is~here'],
    ['data-dir', '""', './data'],
    ['data-dir', '"./history" # of the bank', './history'],
    ['data-dir', './history #2', './history #2'],
    ['name', '"node 1"\r', 'node 1'],
    ['zone', "'1'", '1'],
    ['partitions', '"8"', 8],
    ['mdns', 'True\r', true],
    ['mdns', '"FALSE"', false],
    ['bootstrap', '"node-1:4001,10.0.0.2:4001"', bootstrap],
    ['bootstrap', 'node-1:4001 10.0.0.2:4001\r', bootstrap],
    ['bootstrap', 'node-1:4001; 10.0.0.2:4001;', bootstrap],
    ['bootstrap', '"node-1:4001", "10.0.0.2:4001"', bootstrap],
    ['bootstrap', 'node-1:4001\n10.0.0.2:4001', bootstrap],
  ] as const) {
    const variable = `GLYN_${name.toUpperCase().replace('-', '_')}`
    t.strictSame(read({ [variable]: text })[name], expected, `${variable}=${JSON.stringify(text)}`)
  }
})

t.test(
  'a folder with a name that nobody meant is not made, and used if an earlier release has made it',
  async t => {
    const cwd = await createFolder(t)
    const read = (text: string) =>
      loadSettings(['data-dir'], { flags: {}, env: { HOME: cwd, GLYN_DATA_DIR: text }, cwd })
    for (const text of ['$HOME/data', `\${HOME}/data`, '%HOMEDRIVE%\\data', '/data/$(POD_NAME)'])
      t.throws(() => read(text), {
        code: 'INVALID_CONFIGURATION',
        message:
          /data-dir is .* \(from GLYN_DATA_DIR\); allowed: a folder; the placeholder [$%].* was not expanded/,
      })
    for (const text of [...(isWindows ? [] : ['C:\\glyn\\data', '.\\data']), 'file:///srv/data'])
      t.throws(() => read(text), {
        message: /allowed: a folder; this is not a path on this operating system/,
      })
    t.equal(read('cash$flow').settings['data-dir'], 'cash$flow')
    // Windows allows no quotes or control characters in a name.
    for (const text of [...(isWindows ? [] : ['"data"', 'data\r']), '~', '$HOME']) {
      await mkdir(join(cwd, text))
      const { settings, notes } = read(text)
      t.equal(settings['data-dir'], text)
      t.match(notes, [/^data-dir is .*(this path exists, so it is used literally|was not expanded)/])
    }
    t.strictSame(read('data').notes, [])
  },
)

t.test('glyn.yaml says what variables say, whatever it was written with', async t => {
  const read = async (yaml: string) => {
    const cwd = await createFolder(t)
    await mkdir(join(cwd, 'config'))
    await writeFile(join(cwd, 'config', 'glyn.yaml'), yaml)
    return loadSettings(all, { flags: {}, env: {}, cwd }).settings
  }
  const nbsp = '\u00a0'
  for (const [yaml, expected] of [
    ['topic: bank\nzone: 1', { zone: '1' }],
    ['topic: bank\nzone: 01\nname: 1e3', { zone: '01', name: '1e3' }],
    ['topic: bank\nname: true\nmdns: True', { name: 'true', mdns: true }],
    [`topic:${nbsp}bank\n${nbsp}\npartitions:${nbsp}8${nbsp}`, { partitions: 8 }],
    [`topic: bank\nbootstrap:\n${nbsp}${nbsp}-${nbsp}node-1:4001`, { bootstrap: ['node-1:4001'] }],
    [
      'topic: \u201cbank\u201d\nbootstrap: node-1:4001 node-2:4001',
      { bootstrap: ['node-1:4001', 'node-2:4001'] },
    ],
    ['topic: bank\rpartitions: 8\rexpect: 3\r', { partitions: 8, expect: 3 }],
    ['topic: bank\nzone:\nname: ~\nexpect: null', { zone: undefined, name: undefined, expect: undefined }],
  ] as const)
    t.match(await read(yaml), { topic: 'bank', ...expected }, JSON.stringify(yaml))
})

t.test('a config folder that was named must exist; a file that is not YAML is named', async t => {
  const named = await load(t, { flags: { topic: 'bank', config: './nowhere' } })
  t.throws(named, { message: /config is "\.\/nowhere" \(from --config\).*glyn-node init/ })
  const file = await load(t, { env: { GLYN_CONFIG: 'config/glyn.yaml' }, yaml: 'topic: bank' })
  t.throws(file, { message: /config is "config\/glyn\.yaml" \(from GLYN_CONFIG\); allowed: a folder/ })
  t.equal((await load(t, { flags: { topic: 'bank' } }))().configDirectory, null)
  const broken = await load(t, { yaml: 'topic: [' })
  t.throws(broken, { message: /glyn\.yaml/ })
})

t.test('a file of settings with another name is refused, and a copy beside glyn.yaml is not', async t => {
  const cwd = await createFolder(t)
  await mkdir(join(cwd, 'config'))
  const read = () => loadSettings(['topic'], { flags: {}, env: {}, cwd }).settings.topic
  await writeFile(join(cwd, 'config', 'glyn.yml'), 'topic: bank')
  t.throws(read, { message: /the settings file is "glyn\.yml" \(from .*config\); allowed: glyn\.yaml/ })
  await writeFile(join(cwd, 'config', 'glyn.yaml'), 'topic: bank')
  t.equal(read(), 'bank')
})

t.test('the glyn.yaml that init copies is fine and holds the defaults', async t => {
  const cwd = await createFolder(t)
  const config = fileURLToPath(new URL('../../../config', import.meta.url))
  const plain = loadSettings(keys, { flags: { topic: 'bank_events' }, env: {}, cwd })
  const read = loadSettings(keys, { flags: { config }, env: {}, cwd })
  t.strictSame(read.settings, plain.settings)
})

t.test('a store may hold a password, and no complaint shows it', async t => {
  const cwd = await createFolder(t)
  const refused = (store: string): string => {
    try {
      loadSettings(['store'], { flags: { store }, env: {}, cwd })
      return ''
    } catch (error) {
      return JSON.stringify([(error as GlynError).message, (error as GlynError).details])
    }
  }
  t.equal(refused('postgres://bank:secret@db.example/bank'), '')
  for (const store of [
    'postgress://bank:secret@db/bank',
    'mysql://bank:se@cret@db/bank',
    'pg:bank:secret@db',
    'mysql://db/bank?password=secret&x=1',
  ]) {
    t.match(refused(store), /store is .*allowed: sqlite, memory, postgres:\/\/user/)
    t.notMatch(refused(store), /secret|cret/)
  }
})
