// Checks that the rules for users load, because a node refuses every user otherwise.
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { findUsersFiles, levelForUsers, loadUsersFile } from '../../features/users/index.ts'
import { checkFeatures } from './check-level.ts'
import type { CheckContext } from './context.ts'
import { finding, type ReleaseFinding, risk, type Subject } from './finding.ts'
import { asUserCode } from './user-code.ts'

const users = { name: '`defineUsers`', level: levelForUsers }

/** An application may have an unrelated `users.ts`, which must not be imported. `check` does not know the nodes' flags. */
async function findRules(directory: string | null): Promise<string | undefined> {
  for (const { file } of directory === null ? [] : await findUsersFiles(directory))
    if (/\bdefineUsers\b[^'"]*from\s*['"]glyn-node['"]/.test(await readFile(file, 'utf8'))) return file
  return undefined
}

export async function checkUserRules(
  context: CheckContext,
  { config, against }: { readonly config: string; readonly against: string | null },
): Promise<readonly ReleaseFinding[]> {
  const [file, before] = [await findRules(config), await findRules(against)]
  const subject: Subject = { kind: 'file', name: basename(file ?? before ?? '') }
  if (file === undefined) {
    const text = 'no longer defines users, so nodes with --users would refuse every user'
    return before === undefined ? [] : [risk('removed', subject, text, 'Keep the file, or remove --users.')]
  }
  const loaded = await asUserCode(() => loadUsersFile(config, randomBytes(8).toString('hex')))
  if (loaded.type === 'failed') {
    const text = `does not load, so every user would be refused: ${loaded.problem.replace(`${file}: `, '')}`
    const remedy = 'Correct the file. If it needs packages or environment variables, provide them here too.'
    return [finding('failed', 'load', subject, text, remedy)]
  }
  return [
    finding('ok', 'load', subject, 'the rules for users load'),
    ...checkFeatures(context, subject, [users], before === undefined ? [] : [users]),
  ]
}
