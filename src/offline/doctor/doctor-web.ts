// Checks the static folder and the certificate of the public listener, with the code that `start` uses.
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { hasCode } from '../../core/errors.ts'
import { readTlsFiles, renewDays, type TlsFiles } from '../../server/tls-files.ts'
import { readHeaderRules } from '../../server/web/header-rules.ts'
import { checkFolder, findFile, type StaticFolder } from '../../server/web/static-folder.ts'
import { findContradictions } from './contradicting-headers.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok, skipped } from './doctor-check.ts'

const dayMs = 86_400_000

/** A running node may have other flags or another working directory, so a refusal is then only a warning. */
export async function checkWeb(
  { web = {} }: DoctorOptions,
  isRunning: boolean,
): Promise<readonly DoctorCheck[]> {
  const { files, tls: { cert, key } = {} } = web
  const refused =
    (name: string) =>
    (error: unknown): DoctorCheck[] => {
      if (!hasCode(error, 'INVALID_CONFIGURATION')) throw error
      const remedy = 'correct this, or the node will not start with these settings'
      return [notOk(name, error.message, { state: isRunning ? 'warning' : 'failed', remedy })]
    }
  return [
    ...(files === undefined ? [] : await checkFiles(files).catch(refused('static folder'))),
    ...(cert && key ? await checkCertificate({ cert, key }).catch(refused('certificate')) : []),
    ...(!cert === !key
      ? []
      : [
          skipped(
            'certificate',
            `${cert ? 'web-key' : 'web-cert'} is not set`,
            'pass both --web-cert and --web-key',
          ),
        ]),
  ]
}

async function checkFiles(files: StaticFolder): Promise<DoctorCheck[]> {
  const [name, { folder }] = ['static folder', files]
  await checkFolder(files)
  const { rules, mistakes } = await readHeaderRules(folder)
  const warnings = mistakes.map(text =>
    notOk(name, text, { state: 'warning', remedy: 'fix the file; a running node reloads it' }),
  )
  for (const text of findContradictions(rules))
    warnings.push(
      notOk(name, `${join(folder, '_headers')}:${text}`, {
        state: 'warning',
        remedy: 'to replace the earlier value, put "! <name of the header>" on a line before the later one',
      }),
    )
  const page = await findFile(folder, 'index.html').catch(error => {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error
  })
  if (page === undefined)
    warnings.push(
      notOk(name, `${folder} has no index.html that the node can serve`, {
        state: 'warning',
        remedy: 'build the page, and name the folder that contains it',
      }),
    )
  return warnings.length > 0
    ? warnings
    : [ok(name, `${folder}, with index.html${rules.length > 0 ? ' and _headers' : ''}`)]
}

async function checkCertificate(tls: TlsFiles): Promise<DoctorCheck[]> {
  const name = 'certificate'
  const { subjectAltName, validFrom, validTo } = new X509Certificate(
    String((await readTlsFiles(tls, 'web')).cert),
  )
  const [begins, ends, now] = [new Date(validFrom), new Date(validTo), Date.now()]
  const warn = (text: string, remedy: string) => [
    notOk(name, `${tls.cert} ${text}`, { state: 'warning', remedy }),
  ]
  const renew = 'renew it; a running node reloads the files'
  if (ends.getTime() < now)
    return [notOk(name, `${tls.cert} expired at ${ends.toISOString()}`, { remedy: renew })]
  if (begins.getTime() > now) return warn(`is not valid before ${begins.toISOString()}`, 'check the clock')
  if (ends.getTime() - now < renewDays * dayMs) return warn(`expires at ${ends.toISOString()}`, renew)
  if (subjectAltName === undefined)
    return warn('has no subjectAltName, so browsers refuse it', 'create one that lists your host names')
  return [ok(name, `valid for ${subjectAltName} until ${ends.toISOString()}`)]
}
