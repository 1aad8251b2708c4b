// Runs the patches for real: two throwaway peers connect over loopback and exchange data. Most patches apply to a
// connection, so a node without peers would otherwise start on a libp2p that cannot connect.
import { randomBytes } from 'node:crypto'
import type { Libp2p, PrivateKey } from '@libp2p/interface'
import type { Clock } from '../../../core/clock.ts'
import { pause } from '../../../time/waiting.ts'
import type { Mesh } from '../../mesh.ts'
import { createEphemeralIdentity } from '../identity.ts'
import { createSwarmKey } from '../swarm-key.ts'
import { latestMismatch } from './internals.ts'
import { checkYamuxStream } from './yamux.ts'

export interface TestedMesh extends Mesh {
  readonly libp2p: Libp2p
  isGossipHealthy(peerId: string): boolean
}

export type CreateTestedMesh = (init: {
  readonly privateKey: PrivateKey
  readonly scope: string
  readonly listen: readonly string[]
  readonly secret: Uint8Array
  readonly clock: Clock
}) => Promise<TestedMesh>

/** The test takes a fraction of a second. The deadline is long so that a busy machine does not fail it. */
const deadlineMs = 30_000
const pollIntervalMs = 10
/** Both ciphers are used, and the large frame needs several yamux window updates. */
const frameSizes = [1, 1024 * 1024, 100]

/** Throws with the reason if the patched libp2p does not work. */
export async function runSelfTest(createMesh: CreateTestedMesh, clock: Clock): Promise<void> {
  // The random secret keeps everything else on this machine out.
  const shared = { scope: 'self-test', listen: ['/ip4/127.0.0.1/tcp/0'], secret: createSwarmKey(), clock }
  const meshes: TestedMesh[] = []
  const start = async (): Promise<TestedMesh> => {
    const mesh = await createMesh({ ...shared, privateKey: (await createEphemeralIdentity()).privateKey })
    meshes.push(mesh)
    await mesh.start()
    return mesh
  }
  const deadline = new AbortController()
  const cancel = clock.after(deadlineMs, () => deadline.abort())
  const earlierMismatch = latestMismatch()
  try {
    await exchange(await start(), await start(), clock, deadline.signal)
  } catch (error) {
    throw latestMismatch() === earlierMismatch ? error : latestMismatch()
  } finally {
    cancel()
    await Promise.allSettled(meshes.map(mesh => mesh.stop()))
  }
}

async function exchange(a: TestedMesh, b: TestedMesh, clock: Clock, signal: AbortSignal): Promise<void> {
  const until = async (failure: string, isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      if (signal.aborted || !a.isConnected(b.peerId)) throw new Error(`in a self-test, ${failure}`)
      await pause(clock, pollIntervalMs, signal)
    }
  }
  const received: Uint8Array[] = []
  b.handle('bulk', (_from, frame) => received.push(Buffer.from(frame)))
  await a.connect(b.addresses()[0] ?? '', { signal })
  for (const { streams } of a.libp2p.getConnections()) for (const stream of streams) checkYamuxStream(stream)

  const sent = frameSizes.map(size => randomBytes(size))
  for (const frame of sent) a.send(b.peerId, 'bulk', frame)
  await until('the data that one peer sent did not reach the other', () => received.length >= sent.length)
  if (!Buffer.concat(received).equals(Buffer.concat(sent)))
    throw new Error('in a self-test, the data that one peer sent arrived corrupted')
  await until('two peers did not open their gossip streams', () => a.isGossipHealthy(b.peerId))
}
