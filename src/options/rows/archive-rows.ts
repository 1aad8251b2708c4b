// The options for the archive and tiered storage.
import { GlynError } from '../../core/errors.ts'
import type { OptionRows } from '../option-row.ts'

export const archiveRows = {
  compressAfter: {
    check(count) {
      if (Number.isSafeInteger(count) && count >= 0) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `compressAfter is ${count}; allowed: a whole number of events, such as 1000000, or left out`,
      )
    },
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--compress-after <events>',
        'compress all but this many of the newest events, such as 1000000 (default: off)',
      ],
      value: ({ orOff, wholeNumber }) => ({
        schema: orOff(wholeNumber(0, Number.MAX_SAFE_INTEGER)),
        allowed: 'a whole number of events, such as 1000000',
      }),
    },
  },
  archive: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--archive <location>',
        'back up the history continuously to this location, such as file:///mnt/archive or s3://bucket/prefix; use the same on all members (default: off)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keysTo: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--keys-to <location>',
        'back up the encryption keys to this location, which must be separate from the archive (default: off)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keepLocalMs: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--keep-local <duration>',
        'offload compressed events older than this to the archive, such as 30d (default: off)',
      ],
      value: ({ duration, orOff }) => ({
        schema: orOff(duration.refine(ms => ms > 0)),
        allowed: 'a time above 0 with its unit, such as 12h, 30d',
      }),
    },
  },
  archiveAlone: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--archive-alone',
        'with --keep-local: offload events even if no other voter keeps them, so that the archive may hold the only copy (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
} as const satisfies OptionRows
