// The ports of a node that produce ids and keys, driven by a seed. The simulator and the test cluster share them.
import { markAsGenerated } from '../../../core/aggregate/generated-id.ts'
import type { Clock, Random } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import type { NodePorts } from '../../../node/node-ports.ts'
import { bytesOf, seededUuidV7 } from './seeded-ids.ts'

export type SeededPorts = Pick<
  NodePorts,
  | 'random'
  | 'createClusterId'
  | 'createCommandId'
  | 'createSubjectKey'
  | 'parseContactAddress'
  | 'startThread'
>

export function createSeededPorts(init: {
  readonly clock: Clock
  readonly random: Random
  /** Command ids have their own sequence, so that one more generated id does not change the timing of a run. */
  readonly idRandom: Random
}): SeededPorts {
  const { clock, random, idRandom } = init
  const createId = (source: Random): string => seededUuidV7(source, clock.wallTime())
  return {
    random,
    createClusterId: () => createId(random),
    createCommandId: () => markAsGenerated(createId(idRandom)),
    createSubjectKey: (subject, aggregate) => ({
      id: Buffer.from(bytesOf(random, 16)).toString('base64url'),
      subject,
      aggregate,
      key: bytesOf(random, 32),
    }),
    parseContactAddress: address => address,
    startThread({ plugin }) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${plugin.file} needs a thread, and threads cannot run on virtual time. Pass its definition in code.`,
      )
    },
  }
}
