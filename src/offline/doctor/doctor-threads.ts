// Checks how many threads the files of an application need, and which files cannot share one.
import { basename, join } from 'node:path'
import type { NodeStatus } from '../../api/node-api.ts'
import { counted } from '../../core/text/counted.ts'
import { listPluginFiles } from '../../plugin/plugin-files.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok } from './doctor-check.ts'

/** The approximate memory of a thread with a small file. */
const mibPerThread = 15
/** From this number on, the threads take more memory than the rest of an idle node. */
const manyFiles = 20

/** A running node reports whether it shares threads, because it may have got the setting as a flag. */
export async function checkThreads(
  options: DoctorOptions,
  running: NodeStatus | undefined,
): Promise<DoctorCheck[]> {
  const { configDirectory } = options
  if (running?.node.sharedThreads !== undefined) return [checkSharing(running.node.sharedThreads)]
  if (configDirectory === null || (running === undefined && options.sharesThreads === true)) return []
  const folders = await Promise.all(
    ['queries', 'handlers'].map(folder => listPluginFiles(join(configDirectory, folder))),
  )
  const files = folders.flatMap(folder => folder.files).length
  if (files < manyFiles) return []
  const mib = files * mibPerThread
  return [
    notOk('threads', `${files} files have a thread each, which takes about ${mib} MiB of memory`, {
      state: 'warning',
      remedy:
        'start the node with --shared-threads 2 to save most of it; docs/start/guarantees.md describes the isolation that remains',
      details: { files, estimatedBytes: mib * 1024 ** 2 },
    }),
  ]
}

function checkSharing(status: NonNullable<NodeStatus['node']['sharedThreads']>): DoctorCheck {
  const { threads, files, alone } = status
  const text = `${counted(files, 'file')} on ${counted(threads, 'shared thread')}, ${alone.length} alone`
  const failed = alone.filter(({ reason }) => reason === 'failed')
  if (failed.length === 0) return ok('threads', text, status)
  const failures = failed.map(({ file, detail }) => `${basename(file)} (${detail})`).join(', ')
  return notOk('threads', `${text}; alone because of a failure: ${failures}`, {
    state: 'warning',
    remedy: 'fix the code; a file that has changed may share a thread again',
    details: status,
  })
}
