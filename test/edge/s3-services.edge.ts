// The S3 adapter with the real SDK, against a mock on loopback that answers as real services are documented to.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import {
  isColdObject,
  isDeletionForbidden,
  isPermanentFailure,
} from '../../src/features/archive/locations/object-store.ts'
import { openObjectStore } from '../../src/features/archive/locations/open-object-store.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { growingLog, restored, startArchiver } from '../features/archive/some-archive.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { type BucketRequest, startFaultyBucket } from './faulty-bucket.ts'
import { installS3Client } from './install-s3-client.ts'

t.setTimeout(300_000)
const folder = await createFolder(t)
installS3Client(folder)
// The SDK reads its profiles only once.
const keys = 'aws_access_key_id = dummy\naws_secret_access_key = dummy\n'
writeFileSync(join(folder, 'aws-config'), `[profile backup]\nregion = ap-south-1\n${keys}`)
const signal = AbortSignal.timeout(240_000)
const content = Buffer.from('content')
const failureOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error)

async function openBucket(t: Test, query = '') {
  const bucket = await startFaultyBucket()
  t.teardown(() => bucket.stop())
  const url = `s3://glyn/bank?endpoint=${bucket.endpoint}${query}`
  return { bucket, url, store: await openObjectStore(url) }
}

function setVariable(t: Test, name: string, value: string): void {
  process.env[name] = value
  t.teardown(() => void delete process.env[name])
}

const regionOf = ({ headers }: BucketRequest): string | undefined => headers.authorization?.split('/')[2]

t.test('every upload has the checksum that Object Lock requires', async t => {
  const { bucket, store } = await openBucket(t)
  bucket.intercept = ({ operation, headers, body, fail }) => {
    if (operation === 'PUT' && headers['content-md5'] !== createHash('md5').update(body).digest('base64'))
      fail(400, 'InvalidRequest')
  }
  t.equal(await store.create('a', content, signal), true)
})

t.test('errors name the operation, the object and the remedy', async t => {
  const { bucket, store } = await openBucket(t)
  bucket.intercept = ({ fail }) => fail(403, 'AccessDenied')
  await t.rejects(store.list('a/', signal), {
    message: /^ListObjectsV2 s3:\/\/glyn\/bank\/a\/: AccessDenied.*s3:ListBucket/,
  })
  await t.rejects(store.create('a', content, signal), {
    message: /^PutObject s3:\/\/glyn\/bank\/a: .*s3:PutObject/,
  })
  await t.rejects(store.read('a', signal), {
    code: 'UNAVAILABLE',
    message: /^GetObject s3:\/\/glyn\/bank\/a: .*status 403/,
  })
  await t.rejects(store.remove('a', signal), { message: /^DeleteObject s3:\/\/glyn\/bank\/a: / })
  bucket.intercept = ({ fail }) => fail(501, 'NotImplemented')
  await t.rejects(store.create('a', content, signal), { message: /conditional writes/ })
  bucket.intercept = ({ fail }) => fail(403, 'InvalidObjectState')
  const cold = await failureOf(store.read('a', signal))
  t.ok(isColdObject(cold))
  t.match(cold, { message: /cold storage class.*restore-object/ })
})

t.test('an endpoint that ends with the bucket is explained', async t => {
  const { bucket, store } = await openBucket(t, '/glyn')
  bucket.intercept = ({ path, fail }) => /^\/glyn\/./.test(path) && fail(404, 'NoSuchKey')
  await t.rejects(store.list('', signal), {
    message: /NoSuchKey.*endpoint must not end with the bucket's name/,
  })
})

t.test('a node archives to a service that allows one write per second to a name', async t => {
  const { bucket, store } = await openBucket(t)
  let nowMs = 0
  const writtenAtMs = new Map<string, number>()
  bucket.intercept = ({ operation, path, fail }) => {
    if (operation !== 'PUT' && operation !== 'DELETE') return
    if (nowMs - (writtenAtMs.get(path) ?? -1000) < 1000) fail(429, 'TooManyRequests')
    else writtenAtMs.set(path, nowMs)
  }
  // The service's time passes only while the node pauses, however slow this machine is.
  const after = (delayMs: number, action: () => void) =>
    systemClock.after(delayMs, () => {
      nowMs += delayMs
      action()
    })
  const log = growingLog()
  log.grow(1, 5)
  await startArchiver(store, log, { clock: { ...systemClock, after } }).work()
  t.match(await restored(store), { events: 5 })
  t.notMatch([...bucket.objects.keys()].join(), 'probe')
})

t.test('a forbidden deletion differs from a failed one', async t => {
  const { bucket, store } = await openBucket(t)
  const answers = [
    [403, 'AccessDenied', '', true],
    [409, 'ObjectLockedByBucketPolicy', '', true],
    [400, 'InvalidRequest', '<Message>Object is WORM protected and cannot be overwritten</Message>', true],
    [403, 'InvalidAccessKeyId', '', false],
    [503, 'SlowDown', '', false],
    [403, 'RequestThrottled', '', false],
  ] as const
  for (const [status, code, more, expected] of answers) {
    bucket.intercept = ({ fail }) => fail(status, code, more)
    t.equal(isDeletionForbidden(await failureOf(store.remove('a', signal))), expected, code)
  }
  bucket.intercept = ({ fail }) => fail(403, 'ObjectLockedByBucketPolicy')
  t.equal(await store.create('a', content, signal), false, 'a locked name is taken')
})

t.test('the region comes from the location, AWS_REGION or AWS_PROFILE, in this order', async t => {
  const regionUsed = async (query = '') => {
    const { bucket, store } = await openBucket(t, query)
    await store.list('', signal)
    return bucket.requests.map(regionOf).join()
  }
  t.equal(await regionUsed(), 'us-east-1')
  setVariable(t, 'AWS_PROFILE', 'backup')
  t.equal(await regionUsed(), 'ap-south-1')
  setVariable(t, 'AWS_REGION', 'eu-central-1')
  t.equal(await regionUsed(), 'eu-central-1')
  t.equal(await regionUsed('&region=auto'), 'auto')
})

t.test('a region redirect is followed once, and remembered', async t => {
  setVariable(t, 'AWS_REGION', 'eu-central-1')
  const redirect = ({ response, fail }: BucketRequest): void => {
    response.setHeader('x-amz-bucket-region', 'eu-west-1')
    fail(301, 'PermanentRedirect')
  }
  const answers: readonly (readonly [string, (request: BucketRequest) => void])[] = [
    ['eu-west-1', redirect],
    ['eu-west-1', ({ fail }) => fail(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>')],
    ['us-east-1', ({ fail }) => fail(400, 'InvalidRegionName')],
  ]
  for (const [region, answer] of answers) {
    const { bucket, store } = await openBucket(t)
    bucket.intercept = request => regionOf(request) !== region && answer(request)
    await store.create('a', content, signal)
    t.strictSame(await store.read('a', signal), content)
    t.strictSame(bucket.requests.map(regionOf), ['eu-central-1', region, region])
  }
  const { bucket, store } = await openBucket(t)
  bucket.intercept = redirect
  await t.rejects(store.list('', signal), { message: /is in region eu-west-1\. Check \?endpoint=/ })
  t.equal(bucket.requests.length, 2)
})

t.test('a listing is complete and ends, whatever the continuation tokens are', async t => {
  const names = ['1', '2', '3', '4', '5']
  /** Pages have two names. `endOf` gives the XML that says how the listing continues. */
  const list = async (endOf: (last: string, isLast: boolean) => string, after = '') => {
    const { bucket, store } = await openBucket(t)
    bucket.intercept = ({ query, response, fail }) => {
      if (bucket.requests.length > 20) return fail(400, 'TooManyPages')
      const from = query.get('continuation-token') ?? query.get('start-after') ?? ''
      const keys = names.map(name => `bank/${name}`).filter(key => key > from)
      const page = keys.slice(0, 2).map(key => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`)
      response.end(
        `<ListBucketResult>${page.join('')}${endOf(keys[1] ?? '', keys.length <= 2)}</ListBucketResult>`,
      )
    }
    return (await store.list('', signal, { after })).map(({ name }) => name)
  }
  const token = (text: string): string => `<NextContinuationToken>${text}</NextContinuationToken>`
  const truncated = (isTruncated: boolean): string => `<IsTruncated>${isTruncated}</IsTruncated>`
  t.strictSame(await list((last, isLast) => token(isLast ? '' : last)), names, 'empty on the last page')
  t.strictSame(await list((_, isLast) => truncated(!isLast) + token('')), names, 'always empty')
  t.strictSame(await list((_, isLast) => truncated(!isLast) + token('bank/2')), names, 'always the same')
  t.strictSame(
    await list((last, isLast) => truncated(!isLast) + token(last), '2'),
    ['3', '4', '5'],
    'after a name',
  )
  const endless = await failureOf(list(() => truncated(true) + token('bank/2')))
  t.match(endless, { message: /continuation token is empty or repeats/ })
  t.ok(isPermanentFailure(endless))
})

t.test('a listing marks the objects that cannot be read', async t => {
  const { bucket, store } = await openBucket(t)
  const objects = ['STANDARD', 'GLACIER_IR', 'GLACIER', 'DEEP_ARCHIVE'].map(
    name => `<Contents><Key>bank/${name}</Key><StorageClass>${name}</StorageClass></Contents>`,
  )
  bucket.intercept = ({ response }) =>
    response.end(`<ListBucketResult>${objects.join('')}</ListBucketResult>`)
  const classes = (await store.list('', signal)).map(({ coldClass }) => coldClass)
  t.strictSame(classes, [undefined, undefined, 'GLACIER', 'DEEP_ARCHIVE'])
})

t.test('a download reports progress before it is complete', async t => {
  const { bucket, store } = await openBucket(t)
  bucket.intercept = ({ response }) => {
    response.writeHead(200, { 'content-length': 3 }).flushHeaders()
    return 'handled'
  }
  const parts = ['a', 'b', 'c']
  // The service sends each part only after the previous one was reported.
  const onProgress = (): void => void bucket.requests[0]?.response.write(parts.shift() ?? '')
  t.equal(String(await store.read('a', signal, { onProgress })), 'abc')
})

t.test('restore outlasts the faults of a connection', async t => {
  const sendPart = ({ response }: BucketRequest, then?: () => void): void =>
    void response.writeHead(200, { 'content-length': 1000 }).write('<', then)
  const breakOff = (request: BucketRequest): void => sendPart(request, () => request.response.destroy())
  async function restore(
    name: string,
    operation: string,
    times: number,
    fault: (request: BucketRequest) => void,
  ) {
    const { bucket, store, url } = await openBucket(t)
    const log = growingLog()
    log.grow(1, 5)
    await startArchiver(store, log).work()
    let faults = 0
    bucket.intercept = request => {
      if (request.operation !== operation || faults === times) return null
      faults += 1
      fault(request)
      return 'handled'
    }
    return { ...(await runCli(folder, ['restore', url, '--data-dir', name])), name, faults }
  }
  // They run side by side, because a silent connection takes 15 seconds to notice.
  const results = await Promise.all([
    restore('broken-body', 'GET', 1, breakOff),
    restore('broken-listing', 'LIST', 2, breakOff),
    restore('overloaded', 'GET', 4, ({ fail }) => fail(503, 'SlowDown')),
    restore('throttled', 'GET', 4, ({ fail }) => fail(400, 'ThrottlingException')),
    restore('silent-body', 'GET', 1, sendPart),
    restore('silent-listing', 'LIST', 1, () => {}),
  ])
  for (const result of results) t.match(result, { code: 0, out: /5 events/, err: /Retrying/i }, result.name)
  const denied = await restore('denied', 'LIST', 100, ({ fail }) => fail(403, 'InvalidAccessKeyId'))
  t.match(denied, { code: 4, faults: 1, err: /Check the credentials/ }, 'bad credentials fail at once')
  t.notMatch(denied.err, /try again/)
})
