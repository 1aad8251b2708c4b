// Certificates and keys as authorities and people save them.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { toKeyPair } from '../../src/api/access/key-pair.ts'
import { parseSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { readTlsFiles } from '../../src/server/tls-files.ts'
import { createFolder } from '../support/memory-io.ts'

const read = (name: string) => readFile(join(import.meta.dirname, 'certificates', name), 'utf8')
const [ca, cert, key, stranger] = await Promise.all([
  read('ca.crt'),
  read('server.crt'),
  read('server.key'),
  read('stranger.crt'),
])
const subjects = (pem: string) =>
  (pem.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g) ?? []).map(
    one => new X509Certificate(one).subject,
  )
const chain = subjects(`${cert}${ca}`)

t.test('a chain may have any order, and stand on one line', async t => {
  for (const [how, text] of Object.entries({
    clean: `${cert}${ca}`,
    'the leaf last': `${ca}${cert}`,
    'with notes between': `Bag Attributes\n${ca}\nsubject=/CN=x\n${cert}`,
    'of Windows': `${ca}${cert}`.replaceAll('\n', '\r\n'),
    'as a variable': `${ca}${cert}`.replaceAll('\n', '\\n'),
  }))
    t.strictSame(subjects(toKeyPair({ cert: text, key }).cert), chain, how)
})

t.test('what is no pair says why, and what to do', async t => {
  const secret = createPrivateKey(key)
    .export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' })
    .toString()
  for (const [pair, message] of [
    [{ cert, key: secret }, /^the key has a passphrase; remove it with `openssl pkey/],
    [{ cert: key, key: cert }, /^the certificate is a key: the files may be swapped/],
    [{ cert, key: cert }, /^the key is a certificate: the files may be swapped/],
    [{ cert: 'hello', key }, /^the certificate begins with "hello", which is not PEM/],
    [{ cert: stranger, key }, /^the key does not match the certificate/],
  ] as const)
    t.throws(() => toKeyPair(pair), { message })
})

t.test('files of TLS and the secret of the mesh may come from Windows', async t => {
  const folder = await createFolder(t)
  const save = async (name: string, bytes: Buffer) => {
    await writeFile(join(folder, name), bytes)
    return join(folder, name)
  }
  const windows = (text: string, encoding?: 'utf16le') =>
    Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, encoding)
  const files = { cert: await save('a.crt', windows(cert)), key: await save('a.key', windows(key)) }
  t.match(await readTlsFiles(files), { cert: /BEGIN CERTIFICATE/ })
  const binary = await save('a.der', new X509Certificate(cert).raw)
  await t.rejects(readTlsFiles({ ...files, cert: binary }), {
    code: 'INVALID_CONFIGURATION',
    message: /http-cert .*a\.der cannot be read: the file is not UTF-8 text.*binary/,
  })
  const plain = `/key/swarm/psk/1.0.0/\n/base16/\n${'0a'.repeat(32)}`
  for (const bytes of [
    windows(plain),
    Buffer.from(`\ufeff\n${plain} \n\n`),
    Buffer.from(plain.replaceAll('\n', '\r')),
  ])
    t.equal(Buffer.from(parseSwarmKey(bytes, 'x')).toString(), plain)
  t.throws(() => parseSwarmKey(windows(plain, 'utf16le'), 'x'), {
    message: /not UTF-8 text.*save it as UTF-8/,
  })
})
