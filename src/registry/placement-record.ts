// The DHT record of a partition: its leader and that leader's addresses, signed by the leader (see
// proto/registry/placement-record.proto). It is only a hint with a term, and the partition's log is authoritative.
// Other programs may read it, so the format is public and may only be extended.
import { type PbfReader, PbfWriter } from 'pbf'
import { GlynError } from '../core/errors.ts'
import { type Mesh, meshNames, type RecordRules } from '../mesh/mesh.ts'
import { readProtobuf } from '../store/read-protobuf.ts'

export interface PlacementRecord {
  readonly clusterId: string
  readonly partition: number
  readonly term: number
  /** The peer id of the leader, which signs the record. */
  readonly leader: string
  /** The leader's multiaddrs, with `/p2p/<peer id>`. */
  readonly addresses: readonly string[]
  /** The peer ids of all replicas. */
  readonly replicas: readonly string[]
  /** The leader's wall time in milliseconds since 1970 UTC. It orders the records of one term and gives their age. */
  readonly issuedAtMs: number
  /** With these three, other programs can compute the partition of an aggregate. */
  readonly partitions: number
  readonly groupedTypes: readonly string[]
  /** The name of the group of each type that is in a named one. */
  readonly groupNames: Readonly<Record<string, string>>
}

export const placementKey = (scope: string, partition: number): string =>
  meshNames.record(scope, String(partition))

export async function sealPlacementRecord(record: PlacementRecord, mesh: Mesh): Promise<Uint8Array> {
  const content = encodeContent(record)
  const writer = new PbfWriter()
  writer.writeBytesField(1, content)
  writer.writeBytesField(2, await mesh.sign(content))
  return writer.finish()
}

/** Verifies the format, key and signature of a record. Throws INVALID_ARGUMENT with the reason. */
export async function openPlacementRecord(
  key: string,
  value: Uint8Array,
  by: { readonly scope: string; readonly mesh: Mesh },
): Promise<PlacementRecord> {
  const { content, signature } = split(value)
  const record = decodeContent(content)
  const fail = (what: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `record ${key}: ${what}`)
  }
  if (key !== placementKey(by.scope, record.partition)) fail(`it refers to partition ${record.partition}`)
  if (record.leader === '' || record.term < 1) fail('it names no leader or no term')
  if (!(await by.mesh.verify(record.leader, content, signature))) fail(`it is not signed by ${record.leader}`)
  return record
}

/** Whether `a` supersedes `b`. */
export const isNewer = (
  a: Pick<PlacementRecord, 'term' | 'issuedAtMs'>,
  b: Pick<PlacementRecord, 'term' | 'issuedAtMs'>,
): boolean => a.term > b.term || (a.term === b.term && a.issuedAtMs > b.issuedAtMs)

/** The rules for storing a record: it must be signed, and must not be older than the stored one. */
export function placementRecordRules(init: {
  readonly scope: string
  readonly mesh: Mesh
  readonly partitionsMax: number
  /** Returns false for a peer that cannot be a leader. A signature proves the author, but not its authority. */
  readonly mayLead?: (record: PlacementRecord) => boolean
  /** Receives each verified record that supersedes the stored one. */
  readonly onRecord?: (record: PlacementRecord) => void
}): RecordRules {
  const { mayLead = () => true } = init
  const held = new Map<string, PlacementRecord>()
  /** A stored record may have lost its authority, and must then not keep out others, whatever its term. */
  const isBetter = (a: PlacementRecord, b: PlacementRecord): boolean =>
    mayLead(a) === mayLead(b) ? isNewer(a, b) : mayLead(a)
  return {
    prefix: meshNames.record(init.scope, ''),
    async validate(key, value) {
      const record = await openPlacementRecord(key, value, init)
      if (record.partition > init.partitionsMax) {
        throw new GlynError(
          'INVALID_ARGUMENT',
          `record ${key}: there are at most ${init.partitionsMax} partitions`,
        )
      }
      if (!mayLead(record)) {
        const whose = `${record.leader} of cluster ${record.clusterId}`
        throw new GlynError('INVALID_ARGUMENT', `record ${key}: ${whose} is not a member of this cluster`)
      }
      const known = held.get(key)
      if (known !== undefined && isBetter(known, record)) {
        throw new GlynError(
          'INVALID_ARGUMENT',
          `record ${key}: term ${record.term} is older than the one held, ${known.term}`,
        )
      }
      if (known !== undefined && !isBetter(record, known)) return
      held.set(key, record)
      init.onRecord?.(record)
    },
    select(_key, values) {
      const records = values.map(value => decodeContent(split(value).content))
      let best = 0
      records.forEach((record, index) => {
        const champion = records[best]
        if (champion !== undefined && isBetter(record, champion)) best = index
      })
      return best
    },
  }
}

function split(value: Uint8Array): { readonly content: Uint8Array; readonly signature: Uint8Array } {
  const parts: { content: Uint8Array; signature: Uint8Array } = {
    content: new Uint8Array(),
    signature: new Uint8Array(),
  }
  return readProtobuf('a signed placement record', value, reader =>
    reader.readFields((tag, result: typeof parts) => {
      if (tag === 1) result.content = reader.readBytes()
      else if (tag === 2) result.signature = reader.readBytes()
    }, parts),
  )
}

function encodeContent(record: PlacementRecord): Uint8Array {
  const writer = new PbfWriter()
  writer.writeStringField(1, record.clusterId)
  writer.writeVarintField(2, record.partition)
  writer.writeVarintField(3, record.term)
  writer.writeStringField(4, record.leader)
  for (const address of record.addresses) writer.writeStringField(5, address)
  for (const replica of record.replicas) writer.writeStringField(6, replica)
  writer.writeVarintField(7, record.issuedAtMs)
  writer.writeVarintField(8, record.partitions)
  for (const type of record.groupedTypes) writer.writeStringField(9, type)
  for (const pair of Object.entries(record.groupNames)) writer.writeMessage(10, writePair, pair)
  return writer.finish()
}

/** Writes an entry of a protobuf map. */
function writePair([key, value]: readonly [string, string], writer: PbfWriter): void {
  writer.writeStringField(1, key)
  writer.writeStringField(2, value)
}

function readPair(tag: number, pair: [string, string], reader: PbfReader): void {
  if (tag === 1 || tag === 2) pair[tag - 1] = reader.readString()
}

function decodeContent(content: Uint8Array): PlacementRecord {
  return readProtobuf('a placement record', content, readContent)
}

function readContent(reader: PbfReader): PlacementRecord {
  const record = {
    clusterId: '',
    partition: 0,
    term: 0,
    leader: '',
    addresses: [] as string[],
    replicas: [] as string[],
    issuedAtMs: 0,
    partitions: 0,
    groupedTypes: [] as string[],
    groupNames: {} as Record<string, string>,
  }
  return reader.readFields((tag, result: typeof record) => {
    if (tag === 1) result.clusterId = reader.readString()
    else if (tag === 2) result.partition = reader.readVarint()
    else if (tag === 3) result.term = reader.readVarint()
    else if (tag === 4) result.leader = reader.readString()
    else if (tag === 5) result.addresses.push(reader.readString())
    else if (tag === 6) result.replicas.push(reader.readString())
    else if (tag === 7) result.issuedAtMs = reader.readVarint()
    else if (tag === 8) result.partitions = reader.readVarint()
    else if (tag === 9) result.groupedTypes.push(reader.readString())
    else if (tag === 10) {
      const [type, name] = reader.readMessage(readPair, ['', ''])
      result.groupNames[type] = name
    }
  }, record)
}
