// The `doctor` checks that do not read the history: the Node.js version, directories and their permissions, the files
// of the config directory, and disk space.

import { type Stats, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { LoadedAggregates } from '../../aggregates/loaded-aggregates.ts'
import { nonJsonSchemasOfAggregate } from '../../core/json/non-json-schemas.ts'
import { counted } from '../../core/text/counted.ts'
import { labelled } from '../../core/text/format.ts'
import { isNearlyFull } from '../../diagnosis/disk.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import { diskOf } from '../../platform/disk-space.ts'
import { isNodeNewEnough, nodeVersionMin } from '../../platform/version.ts'
import { loadPluginFolder } from '../../plugin/load-folder.ts'
import { stemOf } from '../../plugin/plugin-files.ts'
import { findSkippedDefinitions } from '../../plugin/skipped-definitions.ts'
import { normalizeQuery } from '../../readers/query/query-declaration.ts'
import { loadReactions } from '../../readers/reaction-host/load-reactions.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok, skipped, textOf } from './doctor-check.ts'

export function checkNodeVersion(found: string = process.versions.node): DoctorCheck {
  if (isNodeNewEnough(found)) return ok('node.js', `version ${found}`)
  return notOk('node.js', `version ${found}; allowed: ${nodeVersionMin} or newer`, {
    remedy: 'install the latest Node.js 26',
  })
}

/**
 * On each mount, Kubernetes gives the pod's `fsGroup` full access to a volume and sets the setgid bit of its directories. A `chmod` does not
 * last there, and only the pod's containers have that group.
 */
function belongsToFsGroup(file: Stats, directory: Stats): boolean {
  const isMember = process.geteuid?.() === 0 || process.getgroups?.().includes(directory.gid) === true
  return (directory.mode & 0o2070) === 0o2070 && file.gid === directory.gid && isMember
}

/** Other users must have no access: the key is the node's identity, and the socket controls the node. */
export function checkPermissions({ dataDirectory }: DoctorOptions): DoctorCheck[] {
  const checks: DoctorCheck[] = []
  for (const { name, isNeeded } of [
    { name: '', isNeeded: true },
    { name: 'identity.key', isNeeded: true },
    { name: 'control.sock', isNeeded: false },
  ]) {
    const path = name === '' ? dataDirectory : join(dataDirectory, name)
    const label = name === '' ? 'data directory' : name
    try {
      const found = statSync(path)
      const mode = found.mode & 0o777
      const shown = mode.toString(8).padStart(4, '0')
      const isFsGroup = belongsToFsGroup(found, statSync(dataDirectory))
      // The root directory of a volume belongs to root, so the pod cannot change its mode.
      const isVolume = isFsGroup && name === '' && found.uid === 0
      // Windows reports the same mode for every writable file. Its access control lists decide, and Node.js cannot read them.
      if (process.platform === 'win32')
        checks.push(
          ok(label, name === '' ? `${path}; every user who can read this folder can read its keys` : path),
        )
      else if ((mode & 0o077) === 0) checks.push(ok(label, `${path}, mode ${shown}`))
      else if (isFsGroup && (mode & (isVolume ? 0o002 : 0o007)) === 0)
        checks.push(ok(label, `${path}, mode ${shown}, shared with group ${found.gid} (fsGroup)`))
      else if (isVolume)
        checks.push(
          notOk(label, `${path} has mode ${shown}: every user who can reach the volume may write to it`, {
            state: 'warning',
            remedy: `as root, run chmod o-rwx ${quoted(path)}`,
          }),
        )
      else
        checks.push(
          notOk(label, `${path} has mode ${shown}: users other than its owner have access`, {
            remedy: `chmod ${name === '' ? '700' : '600'} ${quoted(path)}`,
          }),
        )
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code
      if (code === 'ENOENT' && !isNeeded) continue
      if (code === 'ENOENT' && name !== '') {
        checks.push(skipped(label, `${path} does not exist yet`, 'glyn-node start creates it'))
        continue
      }
      checks.push(
        notOk(
          label,
          code === 'ENOENT' ? `${path} does not exist` : `${path} cannot be read: ${textOf(error)}`,
          {
            remedy: 'name the right directory with --data-dir, or start a node to create it',
          },
        ),
      )
      return checks
    }
  }
  return checks
}

export async function checkConfig(
  { configDirectory }: DoctorOptions,
  loaded: LoadedAggregates,
): Promise<DoctorCheck[]> {
  if (configDirectory === null)
    return [
      notOk('config', 'there is no config folder', {
        state: 'warning',
        remedy: 'glyn-node init creates one',
      }),
    ]
  const checks: DoctorCheck[] = loaded.problems.map(problem =>
    notOk('aggregates', problem, { remedy: 'fix the file, and restart the node' }),
  )
  const types = [...loaded.bindings].map(([type, { definition }]) => {
    const chains = Object.keys((definition.upcast ?? {}) as object).length
    return chains === 0 ? type : `${type} (${counted(chains, 'upcast chain')})`
  })
  if (loaded.problems.length === 0)
    checks.push(ok('aggregates', types.length === 0 ? 'no files' : `loaded: ${types.sort().join(', ')}`))
  const queries = await loadPluginFolder({
    directory: join(configDirectory, 'queries'),
    kind: 'query',
    check: (value, file) => normalizeQuery(value, stemOf(file)),
    nameOf: query => query.name,
  })
  for (const { file, message } of queries.failed)
    checks.push(
      notOk('queries', labelled(file, message), {
        remedy: 'fix the file; a running node reloads it automatically',
      }),
    )
  if (queries.failed.length === 0) checks.push(ok('queries', namesOf(queries.loaded)))
  const reactions = await loadReactions({
    handlers: join(configDirectory, 'handlers'),
    processes: join(configDirectory, 'processes'),
  })
  for (const problem of reactions.problems)
    checks.push(notOk('reactions', problem, { remedy: 'fix the file, and restart the node' }))
  const { handlers, processes } = reactions
  if (reactions.problems.length === 0 && handlers.length + processes.length > 0)
    checks.push(
      ok(
        'reactions',
        `${counted(handlers.length, 'handler or activity file')}, ${counted(processes.length, 'process file')}`,
      ),
    )
  for (const { file, what, todo } of (await findSkippedDefinitions(configDirectory)).skipped)
    checks.push(notOk('config', `${file} ${what}`, { state: 'warning', remedy: todo }))
  const nonJsonSchemas = [
    ...[...loaded.bindings.values()].flatMap(({ definition }) => nonJsonSchemasOfAggregate(definition)),
    ...queries.loaded.flatMap(({ definition: query }) => query.nonJsonSchemas),
  ]
  for (const { what, todo } of nonJsonSchemas)
    checks.push(notOk('schemas', what, { state: 'warning', remedy: todo }))
  return checks
}

const namesOf = (files: readonly { readonly file: string }[]): string =>
  files.length === 0 ? 'no files' : `loaded: ${files.map(({ file }) => stemOf(basename(file))).join(', ')}`

export function checkDisk({ dataDirectory }: DoctorOptions): DoctorCheck {
  const disk = diskOf(dataDirectory)
  if (disk === null) return skipped('disk', 'the operating system does not report the free disk space')
  const mebibytes = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)} MiB`
  const text = `${mebibytes(disk.freeBytes)} of ${mebibytes(disk.totalBytes)} are free`
  if (!isNearlyFull(disk)) return ok('disk', text)
  return notOk('disk', `nearly full: ${text}`, {
    remedy:
      'free up space or enlarge the disk. When the disk is full, the node transfers its leaderships and exits',
  })
}
