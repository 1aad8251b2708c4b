// An archive in a bucket of a real server, with the client that users install: creation is exclusive, and a cluster comes back from it.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import type { Clock } from '../../src/core/clock.ts'
import { openObjectStore } from '../../src/features/archive/locations/open-object-store.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { growingLog, restored, startArchiver, tokenOf } from '../features/archive/some-archive.ts'
import { serveNode } from '../features/backup/served-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from '../support/memory-io.ts'
import { startFaultyBucket } from './faulty-bucket.ts'
import { installS3Client } from './install-s3-client.ts'
import { startSeaweedFs } from './start-seaweedfs.ts'

t.setTimeout(300_000)
const signal = AbortSignal.timeout(300_000)

t.test('a bucket', { timeout: 300_000 }, async t => {
  const folder = directoryOf(t)
  process.chdir(folder)
  const wanted = 's3://glyn/bank'
  await t.rejects(
    openObjectStore(wanted),
    { message: /npm install @aws-sdk\/client-s3/ },
    'it is no dependency',
  )
  installS3Client(folder)

  await t.test('a service that fails: nothing counts as copied that cannot be read back', async t => {
    const service = await startFaultyBucket()
    t.teardown(() => service.stop())
    const place = await openObjectStore(`${wanted}?endpoint=${service.endpoint}`)
    const log = growingLog()
    // Only a call that is never answered has little time: the others may take long on a busy machine.
    const clock: Clock = {
      ...systemClock,
      after: (ms, action) => systemClock.after(service.fault === 'stalls' ? 1500 : ms, action),
    }
    service.fault = 'overwrites'
    const refused = startArchiver(place, log, { clock })
    await refused.work()
    t.match(refused.state().problem, /lets an object be created twice/)
    service.fault = 'none'
    const archiver = startArchiver(place, log, { clock })
    await archiver.work()
    t.match(archiver.state(), { problem: null, restorePoint: String })
    const { restorePoint } = archiver.state()
    const faults = {
      truncates: /.* was reported as written/,
      full: /507/,
      stalls: /has not answered a call/,
    }
    for (const [fault, problem] of Object.entries(faults)) {
      log.grow(1, 30)
      service.fault = fault as keyof typeof faults
      await archiver.work()
      t.match(archiver.state(), { problem, restorePoint }, fault)
    }
    service.fault = 'none'
    await eventually(async () => {
      await archiver.work()
      return archiver.state().problem === null
    }, 'it goes on')
    t.match(await restored(place), { token: tokenOf(log) })
  })

  // It makes the bucket with the first object.
  const server = await startSeaweedFs(folder)
  t.teardown(() => server.stop())
  const location = `${wanted}?endpoint=${server.endpoint}`
  const place = await openObjectStore(location)
  const isReady = () => place.create('ready', Buffer.from('1'), signal).catch(() => false)
  await eventually(isReady, 'it has room for the first object')
  await place.remove('ready', signal)
  const log = growingLog()
  log.grow(1, 500)

  await t.test('of sixteen that create an object, one wins', async t => {
    // While it makes room for a new bucket, it answers some calls with 500.
    const all = await Promise.all(
      Array.from({ length: 16 }, (_, n) =>
        place.create('race', Buffer.from(`${n}`), signal).catch(() => false),
      ),
    )
    t.equal(all.filter(Boolean).length, 1)
    t.equal((await place.read('race', signal))?.toString(), `${all.indexOf(true)}`)
    t.equal((await place.read('race', signal, { bytesMax: 1 }))?.length, 1)
    await place.remove('race', signal)
    t.equal(await place.read('race', signal), null)
    t.strictSame(await place.list('', signal), [])
  })

  await t.test('a listing can start after a name', async t => {
    const store = await openObjectStore(location.replace('/bank', '/listed'))
    for (const name of ['a/1', 'a/2', 'b/1']) await store.create(name, Buffer.from('1'), signal)
    t.match(await store.list('', signal, { after: 'a/1' }), {
      length: 2,
      0: { name: 'a/2' },
      1: { name: 'b/1' },
    })
    t.strictSame(await store.remove('a/1', signal), { isVersionKept: false })
  })

  await t.test(
    'a versioned bucket with Object Lock takes an archive, and says that it keeps deleted objects',
    async t => {
      const { S3 } = createRequire(join(folder, 'package.json'))('@aws-sdk/client-s3')
      const admin = new S3({ endpoint: server.endpoint, forcePathStyle: true, region: 'us-east-1' })
      await admin.createBucket({ Bucket: 'locked', ObjectLockEnabledForBucket: true })
      await admin.putObjectLockConfiguration({
        Bucket: 'locked',
        ObjectLockConfiguration: {
          ObjectLockEnabled: 'Enabled',
          Rule: { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } },
        },
      })
      const store = await openObjectStore(location.replace('glyn/', 'locked/'))
      await eventually(
        () => store.create('ready', Buffer.from('1'), signal).catch(() => false),
        'it has room',
      )
      t.strictSame(await store.remove('ready', signal), { isVersionKept: true })
      const archiver = startArchiver(store, log)
      await archiver.work()
      t.match(archiver.state(), { problem: null })
      t.match(await restored(store), { token: tokenOf(log) })
    },
  )

  await t.test('increments, joined, through a pause of the server', async t => {
    const archiver = startArchiver(place, log, { limits: { callMsMax: 2000 } })
    for (let n = 0; n < 9; n += 1) {
      log.grow(2, 20)
      if (n === 5) server.signal('SIGSTOP')
      await archiver.work()
      if (n === 5) {
        t.match(archiver.state().problem, /has not answered a call/)
        server.signal('SIGCONT')
      }
    }
    await eventually(async () => {
      await archiver.work()
      return archiver.state().problem === null
    }, 'it goes on')
    t.match(await restored(place), { token: tokenOf(log) })
  })

  await t.test('a node copies there, and another one is made from it', async t => {
    const archive = location.replace('/bank', '/node')
    const { node, close } = await serveNode(t, join(folder, 'data'), { archive })
    await node.execute('counter', 'a', { type: 'Add', data: { by: 3 } })
    const after = new Date().toISOString()
    const isCopied = async () => ((await node.status()).archive?.completeUntil ?? '') > after
    await eventually(isCopied, 'it is copied')
    await close()
    t.match(await runCli(folder, ['restore', archive, '--data-dir', 'new']), {
      code: 0,
      out: /1 event of 1/,
    })
    const again = await serveNode(t, join(folder, 'new'))
    t.match(await again.node.loadAggregate('counter', 'a'), { state: { total: 3 } })
  })
})
