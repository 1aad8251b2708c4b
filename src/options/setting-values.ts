// The kinds of values that flags, GLYN_* variables and glyn.yaml can hold. The rows of the option table get
// `valueKinds` as an argument, so that a program loads a schema library only if it has a glyn.yaml.

import { multiaddr } from '@multiformats/multiaddr'
import { z } from 'zod'
import { archiveLocations, isArchiveLocation, toLocation } from '../api/history/archive-location.ts'
import { durationMs } from '../core/text/delay.ts'
import { contactAddresses, parseContactAddress, toMultiaddr } from '../mesh/listen-address.ts'
import { file, identifier, isHttpUrl } from './text-values.ts'

const durationMsMax = durationMs('999999d')

/** For a setting that is off unless it is set. `off` also overrides a value from another source. */
const orOff = <Schema extends z.ZodType>(schema: Schema) =>
  z.preprocess(value => (value === 'off' ? undefined : value), schema.optional())

export const valueKinds = {
  z,
  orOff,
  wholeNumber: (min: number, max: number) => z.coerce.number().int().min(min).max(max),
  /** Parses a duration of whole seconds to milliseconds. Only 0 needs no unit. */
  duration: z.coerce
    .string()
    .transform(value => (value === '0' ? 0 : durationMs(value)))
    .refine(ms => ms % 1000 === 0 && ms <= durationMsMax),
  tcpAddress: z.string().refine(isTcpAddress),
  hostAndPort: z
    .string()
    .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:/[\]]+):\d{1,5}$/)
    .refine(value => Number(value.slice(value.lastIndexOf(':') + 1)) <= 65_535),
  httpUrl: z.string().refine(isHttpUrl),

  // The following kinds are complete: they include the description of what is allowed.
  /** A flag without an argument. It is false if absent. */
  toggle: {
    schema: z.preprocess(parseBoolean, z.boolean()).default(false),
    allowed: 'true, false',
  },
  identifier,
  /** An optional free-form name, such as that of a machine. */
  label: {
    schema: z
      .string()
      .regex(/^(?! )[^\p{Cc}\p{Cs}\uFEFF]{1,128}(?<! )$/u)
      .optional(),
    allowed: 'a string of at most 128 characters, without control characters',
  },
  contactAddress: { schema: z.string().refine(isContactAddress), allowed: contactAddresses },
  archiveLocation: {
    schema: orOff(
      z
        .string()
        .transform(text => toLocation(text))
        .refine(isArchiveLocation),
    ),
    allowed: archiveLocations,
    isLocation: true,
  },
  file,
}

/** An interface, so that the declaration file of the option table can refer to it by name. */
export interface ValueKinds extends Readonly<typeof valueKinds> {}

function parseBoolean(value: unknown): unknown {
  if (/^(true|1)$/i.test(String(value))) return true
  return /^(false|0)$/i.test(String(value)) ? false : value
}

function isTcpAddress(text: string): boolean {
  try {
    return multiaddr(toMultiaddr(text))
      .getComponents()
      .some(({ name }) => name === 'tcp')
  } catch {
    // The value is not a multiaddr. The caller reports what is allowed.
    return false
  }
}

function isContactAddress(text: string): boolean {
  try {
    parseContactAddress(text)
    return true
  } catch {
    // The caller reports what is allowed.
    return false
  }
}
