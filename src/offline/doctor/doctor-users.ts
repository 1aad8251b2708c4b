// Checks that the identity provider in `config/users.ts` has the configured issuer, and serves keys.

import { hasCode } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { fetchKeys, findRules, keyTimes, loadUsersFile } from '../../features/users/index.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok, skipped, textOf } from './doctor-check.ts'

const name = 'identity provider'

/** The domains that RFC 2606 reserves for examples. */
const isPlaceholder = (url: string): boolean =>
  /(?:^|\.)example(?:\.(?:com|net|org))?$/.test(new URL(url).hostname)

export async function checkProvider({ configDirectory }: DoctorOptions): Promise<readonly DoctorCheck[]> {
  if ((await findRules(configDirectory)) === undefined) return []
  const loaded = await loadUsersFile(configDirectory)
  if (loaded.type === 'failed')
    return [
      notOk(name, loaded.problem, { state: 'warning', remedy: 'fix the file, or every user is refused' }),
    ]
  const { issuer, jwks } = loaded.definition.jwt
  if (typeof jwks === 'object') return [ok(name, `${issuer}, with keys in the configuration`)]
  if (isPlaceholder(jwks ?? issuer))
    return [
      skipped(name, `${jwks ?? issuer} is a placeholder`, 'set `jwt` in config/users.ts before you deploy'),
    ]
  const remedy = 'check `jwt` in config/users.ts, the provider and the network'
  try {
    const keys = await fetchKeys({ issuer, jwks }, AbortSignal.timeout(keyTimes.fetchMsMax))
    const text = `${issuer} has ${counted(keys.length, 'key')}`
    return [keys.length > 0 ? ok(name, text) : notOk(name, text, { state: 'warning', remedy })]
  } catch (error) {
    return hasCode(error, 'INVALID_CONFIGURATION')
      ? [notOk(name, error.message, { remedy: 'correct jwt.issuer in config/users.ts' })]
      : [notOk(name, textOf(error), { state: 'warning', remedy })]
  }
}
