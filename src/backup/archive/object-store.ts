// The port for archive and key locations: named objects that are created once and never changed. The adapters are folder-store.ts and s3-store.ts.
import { GlynError, isGlynError } from '../../core/errors.ts'

export interface ListedObject {
  readonly name: string
  readonly bytes: number
  /** Set only when the object is in a storage class that cannot be read without restoring the object first, such as GLACIER. */
  readonly coldClass?: string
}

/** Every method rejects with the reason when the location fails. An aborted signal ends a call, as far as the location allows. */
export interface ObjectStore {
  /** The URL, without credentials. */
  readonly location: string
  /** Lists the objects whose names start with `prefix` and, if `after` is set, sort after that name. */
  list(
    prefix: string,
    signal: AbortSignal,
    options?: { readonly after?: string },
  ): Promise<readonly ListedObject[]>
  /** Creates the object atomically and durably. Returns false, and changes nothing, if the name is taken. */
  create(name: string, bytes: Buffer, signal: AbortSignal): Promise<boolean>
  /** Returns null if the object does not exist. `bytesMax` reads only its beginning. */
  read(name: string, signal: AbortSignal, options?: { readonly bytesMax?: number }): Promise<Buffer | null>
  /** Succeeds if the object does not exist. Rejects with {@link deletionForbidden} if the location does not allow deleting it. */
  remove(name: string, signal: AbortSignal): Promise<void>
}

export const deletionForbidden = (message: string, cause?: unknown): GlynError =>
  new GlynError('UNAVAILABLE', message, { cause, details: { isDeletionForbidden: true } })

export const isDeletionForbidden = (error: unknown): boolean =>
  isGlynError(error) &&
  (error.details as { readonly isDeletionForbidden?: boolean } | undefined)?.isDeletionForbidden === true
