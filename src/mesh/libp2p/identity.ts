// The identity of a node: an Ed25519 key in its own file, which is created once and never replaced.
import { randomBytes } from 'node:crypto'
import { link, open, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { GlynError, messageOf } from '../../core/errors.ts'
import { removeAfterFailure, removeFile } from '../../machine/remove-file.ts'
import { syncDirectory } from '../../store/sync-directory.ts'

export interface Identity {
  /** The libp2p peer id as a string. */
  readonly peerId: string
  readonly privateKey: PrivateKey
  /** Whether the key was newly created. */
  readonly created: boolean
}

/**
 * Reads the key from the file, or creates one and writes it atomically and durably with mode 0600. Throws
 * INVALID_CONFIGURATION if the file holds no valid key, and never overwrites it.
 */
export async function loadOrCreateIdentity(path: string): Promise<Identity> {
  const known = await readKey(path)
  if (known !== undefined) return identityOf(known, false)
  const privateKey = await generateKeyPair('Ed25519')
  if (await createDurably(path, privateKeyToProtobuf(privateKey))) return identityOf(privateKey, true)
  const winner = await readKey(path)
  if (winner === undefined)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `the identity file ${path} was deleted while the node was creating it`,
    )
  return identityOf(winner, false)
}

/** Returns undefined if the file does not exist. Throws INVALID_CONFIGURATION if it holds no valid key. */
export async function readPeerId(path: string): Promise<string | undefined> {
  const key = await readKey(path)
  return key && identityOf(key, false).peerId
}

/** Creates an identity that is not stored, for a short-lived client. */
export async function createEphemeralIdentity(): Promise<Identity> {
  return identityOf(await generateKeyPair('Ed25519'), true)
}

const identityOf = (privateKey: PrivateKey, created: boolean): Identity => ({
  peerId: peerIdFromPrivateKey(privateKey).toString(),
  privateKey,
  created,
})

async function readKey(path: string): Promise<PrivateKey | undefined> {
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (cause) {
    if (isFileError(cause, 'ENOENT')) return undefined
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `cannot read the identity file ${path}: ${messageOf(cause)}`,
      {
        cause,
      },
    )
  }
  try {
    const privateKey = privateKeyFromProtobuf(bytes)
    if (privateKey.type === 'Ed25519') return privateKey
    throw new Error(`its type is ${privateKey.type}`)
  } catch (cause) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `${path} is not a valid identity file (${messageOf(cause)}); allowed: an Ed25519 key as libp2p writes it, in protobuf`,
      { cause },
    )
  }
}

/** Returns false if another process created the file first. The file is never visible half-written. */
async function createDurably(path: string, bytes: Uint8Array): Promise<boolean> {
  const draft = `${path}.${randomBytes(6).toString('hex')}.tmp`
  const file = await open(draft, 'wx', 0o600)
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
  try {
    await link(draft, path)
  } catch (cause) {
    await removeAfterFailure(draft, cause)
    if (isFileError(cause, 'EEXIST')) return false
    throw cause
  }
  await removeFile(draft)
  syncDirectory(dirname(path))
  return true
}

const isFileError = (cause: unknown, code: string): boolean =>
  (cause as { code?: unknown } | null)?.code === code
