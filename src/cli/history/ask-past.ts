// `query --at`: reads the history from a node, and answers on this machine.
import { accessSync, constants, existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import { toFileError } from '../../machine/file-error.ts'
import { stallMsDefault } from '../../offline/check/user-code.ts'
import { fromNode } from '../../offline/history/read-history.ts'
import { answerAt, fileExists, type PastQuestion } from '../../offline/past/answer-at.ts'
import { keepYoungHeapSmall } from '../../plugin/release-memory.ts'
import { checkMoment } from '../../time/moment.ts'
import { configOf } from '../arguments/config-directory.ts'
import { untilStopped } from '../exit/stopping.ts'
import type { Io } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { openControlClient, type TargetFlags } from '../target.ts'
import { createReadProgress } from './read-progress.ts'

export interface PastFlags extends TargetFlags {
  readonly save?: string
  readonly partial?: boolean
  readonly watch?: boolean
  readonly after?: string
}

type Asked = Pick<PastQuestion, 'name' | 'question' | 'parameters'> & {
  readonly at: string
  readonly timeoutMs: number
}

/** Returns the answer as JSON. Progress and warnings go to stderr. */
export async function askPast(io: Io, { at, timeoutMs, ...asked }: Asked, flags: PastFlags): Promise<string> {
  for (const flag of ['watch', 'after', 'peer'] as const)
    if (flags[flag] !== undefined)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `--at replays the history once, from one node; leave out --${flag}`,
      )
  const allowed = 'a time such as 2026-03-01 or 2026-03-01T12:00+01:00 (UTC without an offset)'
  // For `state --at`, a number is a sequence, so it must not pass as a year here.
  if (/^\d+$/.test(at)) throw new GlynError('INVALID_ARGUMENT', `--at is ${at}; allowed: ${allowed}`)
  const options = {
    ...asked,
    atMs: checkMoment('--at', at, allowed),
    config: configOf(io, flags),
    allowsPartial: flags.partial === true,
    saveTo: flags.save === undefined ? undefined : checkNewFile(resolve(io.cwd, flags.save)),
    stallMs: Math.max(timeoutMs, stallMsDefault),
  }
  return await untilStopped(io, 'nothing was kept', async signal => {
    const client = await openControlClient(io, flags)
    const progress = createReadProgress(io, 'query', { isJson: flags.json })
    const restoreHeap = keepYoungHeapSmall()
    try {
      const readHistory = fromNode(client.name, client)
      const { json, warnings } = await answerAt({
        ...options,
        readHistory,
        signal,
        onProgress: progress.onCount,
      })
      for (const warning of warnings) progress.warn(showText(warning))
      if (flags.save !== undefined)
        progress.warn(
          `${showText(flags.save)} holds decrypted data, which forget cannot erase. Delete it when you are done`,
        )
      return json
    } finally {
      restoreHeap()
      progress.stop()
      await client.close()
    }
  })
}

function checkNewFile(path: string): string {
  if (existsSync(path)) throw fileExists(path)
  try {
    accessSync(dirname(path), constants.W_OK)
  } catch (error) {
    throw toFileError(error, dirname(path))
  }
  return path
}
