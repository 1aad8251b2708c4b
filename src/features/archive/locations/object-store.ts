// The port for archive and key locations: named objects that are created once and never changed. The adapters are folder-store.ts and s3-store.ts.
import { GlynError, isGlynError } from '../../../core/errors.ts'

export interface ListedObject {
  readonly name: string
  readonly bytes: number
  /** Set only when the object is in a storage class that cannot be read without restoring the object first, such as GLACIER. */
  readonly coldClass?: string
}

export interface ProgressOptions {
  /** Called whenever a part of the response arrives, which distinguishes a slow call from a stalled one. */
  readonly onProgress?: () => void
}

export interface ListOptions {
  /** Lists only the names that sort after this one. */
  readonly after?: string
  /**
   * Lets a folder, which cannot be read from a given name, reuse its names while its timestamps stay the same. This is for polls.
   * Never set it where a missed object could lose data.
   */
  readonly mayBeStale?: boolean
}

export interface Removal {
  /** The bucket is versioned: the name is gone, but the content remains as a noncurrent version. */
  readonly isVersionKept: boolean
}

/** Every method rejects with the reason when the location fails. An aborted signal ends a call, as far as the location allows. */
export interface ObjectStore {
  /** The URL, without credentials. */
  readonly location: string
  /** Lists the objects whose names start with `prefix`. */
  list(
    prefix: string,
    signal: AbortSignal,
    options?: ProgressOptions & ListOptions,
  ): Promise<readonly ListedObject[]>
  /** Creates the object atomically and durably. Returns false, and changes nothing, if the name is taken. */
  create(name: string, bytes: Buffer, signal: AbortSignal): Promise<boolean>
  /** Returns null if the object does not exist. `bytesMax` reads only its beginning. */
  read(
    name: string,
    signal: AbortSignal,
    options?: ProgressOptions & { readonly bytesMax?: number },
  ): Promise<Buffer | null>
  /** Succeeds if the object does not exist. Rejects with {@link deletionForbidden} if the location does not allow deleting it. */
  // biome-ignore lint/suspicious/noConfusingVoidType: A location without versions returns nothing.
  remove(name: string, signal: AbortSignal): Promise<Removal | void>
}

interface FailureDetails {
  readonly isPermanent?: boolean
  readonly isDeletionForbidden?: boolean
  readonly isCold?: boolean
  readonly isThrottled?: boolean
}

const detailsOf = (error: unknown): FailureDetails =>
  (isGlynError(error) ? (error.details as FailureDetails | undefined) : undefined) ?? {}

const failure =
  (details: FailureDetails) =>
  (message: string, cause?: unknown): GlynError =>
    new GlynError('UNAVAILABLE', message, { cause, details })

/** A failure that lasts until an operator acts, such as wrong credentials. */
export const permanentFailure = failure({ isPermanent: true })
export const isPermanentFailure = (error: unknown): boolean => detailsOf(error).isPermanent === true

export const deletionForbidden = failure({ isPermanent: true, isDeletionForbidden: true })
export const isDeletionForbidden = (error: unknown): boolean => detailsOf(error).isDeletionForbidden === true

/** The object exists, but its storage class does not allow reading it. */
export const coldObject = failure({ isPermanent: true, isCold: true })
export const isColdObject = (error: unknown): boolean => detailsOf(error).isCold === true

/** The service refused the call because of its rate. The same call can succeed a moment later. */
export const throttled = failure({ isThrottled: true })
export const isThrottled = (error: unknown): boolean => detailsOf(error).isThrottled === true

/** The part of a node's ports that opens locations. Tests replace it. */
export interface ObjectStoreOpener {
  openObjectStore(location: string): Promise<ObjectStore>
}
