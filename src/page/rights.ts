// The permissions of the page's token, used to hide actions that would be refused.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { OwnAccess } from '../api/access/tokens-api.ts'
import { type About, covers, knownRights, type Verb } from '../core/access/rights.ts'

/** Checks a permission for the target `about` or, if that is omitted, for any target. */
export type May = (verb: Verb, about?: About) => boolean

/** Allows everything while `access` is null, that is, until the node has responded. */
export function mayWith(access: OwnAccess | null): May {
  if (access === null) return () => true
  const rights = knownRights(access.may)
  return (verb, about) =>
    about === undefined ? access.verbs.includes(verb) : covers(rights, verb, { about })
}

export const Rights = createContext<May>(mayWith(null))

export const useMay = (): May => useContext(Rights)
