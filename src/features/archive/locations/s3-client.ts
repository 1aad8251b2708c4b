// Loads the AWS SDK and keeps a client for the bucket's region. The SDK is used because it knows profiles, single sign-on and roles. It is
// large, so it is an optional dependency that only users of buckets install.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { pathToFileURL } from 'node:url'
import { GlynError } from '../../../core/errors.ts'
import { isWrongRegion, regionNamedBy } from './s3-errors.ts'

const clientPackage = '@aws-sdk/client-s3'
/** Fewer than the SDK's default, because every caller retries too. */
const attemptsMax = 2
/** Services without regions accept this one, and Amazon S3 redirects from it. */
const defaultRegion = 'us-east-1'

export interface ListedPage {
  readonly Contents?: readonly {
    readonly Key?: string
    readonly Size?: number
    readonly StorageClass?: string
  }[]
  readonly IsTruncated?: boolean
  readonly NextContinuationToken?: string
}

type Call<Result> = (input: object, options: { readonly abortSignal: AbortSignal }) => Promise<Result>

/** The parts of the SDK that are used. */
interface S3Client {
  readonly config: { readonly region: () => Promise<string> }
  readonly listObjectsV2: Call<ListedPage>
  readonly putObject: Call<unknown>
  readonly getObject: Call<{ readonly Body: Readable }>
  readonly deleteObject: Call<{ readonly DeleteMarker?: boolean }>
}
interface S3Module {
  readonly S3: new (options: object) => S3Client
}

/**
 * Returns a function that sends a request, and sends it once more if the service answers that the bucket is in another region. The SDK's
 * own `followRegionRedirects` forgets the region, so it would send every request twice.
 */
export async function connectS3(
  url: URL,
): Promise<<Result>(request: (client: S3Client) => Promise<Result>) => Promise<Result>> {
  const { S3 } = await load(url)
  const { env } = process
  const endpoint = url.searchParams.get('endpoint')
  const clientFor = (region: string | (() => Promise<string>)): S3Client =>
    new S3({
      // Other services rarely have a host name for each bucket.
      ...(endpoint === null ? {} : { endpoint, forcePathStyle: true }),
      region,
      maxAttempts: attemptsMax,
      // Some services do not know the SDK's default checksums. Every object is read back after it is written.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
    })

  let discovered: Promise<string> | undefined
  // The SDK rejects if neither a profile nor the machine has a region.
  const discover = (): Promise<string> =>
    (discovered ??= new S3({}).config.region().catch(() => defaultRegion))
  // The default profile and the machine describe AWS, so they say nothing about another endpoint.
  const usesProfile = endpoint === null || Boolean(env['AWS_PROFILE'])
  let current = clientFor(
    url.searchParams.get('region') || env['AWS_REGION'] || (usesProfile ? discover : defaultRegion),
  )
  // AWS_REGION may be meant for other software, and releases up to 0.4.0 ignored it for endpoints.
  const fallback = endpoint !== null && !url.searchParams.has('region') ? defaultRegion : undefined

  return async request => {
    const client = current
    try {
      return await request(client)
    } catch (error) {
      const region = isWrongRegion(error) ? (regionNamedBy(error) ?? fallback) : undefined
      if (region === undefined || region === (await client.config.region())) throw error
      if (current === client) current = clientFor(region)
      return await request(current)
    }
  }
}

/** Looks beside glyn-node first, then in the project in which it was started. */
async function load(url: URL): Promise<S3Module> {
  const isMissing = (error: unknown): boolean =>
    ['ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND'].includes((error as NodeJS.ErrnoException).code ?? '')
  try {
    return (await import(clientPackage)) as S3Module
  } catch (error) {
    if (!isMissing(error)) throw error
  }
  try {
    const path = createRequire(join(process.cwd(), 'package.json')).resolve(clientPackage)
    return (await import(pathToFileURL(path).href)) as S3Module
  } catch (cause) {
    if (!isMissing(cause)) throw cause
    const text = `archive ${url.href} needs a package that is not installed: npm install ${clientPackage}`
    throw new GlynError('INVALID_ARGUMENT', text, { cause })
  }
}
