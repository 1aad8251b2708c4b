// Checks that the rules for users load, because a node refuses every user otherwise.
import { randomBytes } from 'node:crypto'
import { basename, dirname, relative } from 'node:path'
import type { Rights } from '../../core/access/rights.ts'
import {
  erasableMembers,
  findRules,
  findSelectedTypes,
  type LoadedUsers,
  loadUsersFile,
  rightsOfInventedUser,
  toPublicRights,
} from '../../features/users/index.ts'
import { checkIgnoredGrants, checkPublicQuestions } from './check-public.ts'
import type { CheckContext } from './context.ts'
import { finding, type ReleaseFinding, risk, type Subject } from './finding.ts'
import { asUserCode } from './user-code.ts'

const load = (directory: string | null): Promise<LoadedUsers> =>
  asUserCode(() => loadUsersFile(directory, randomBytes(8).toString('hex')))

const publicRightsOf = (rules: LoadedUsers | undefined): Promise<Rights> =>
  asUserCode(async () => (rules?.type === 'loaded' ? toPublicRights(rules.definition.public) : []))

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
  const loaded = await load(config)
  if (loaded.type === 'failed') {
    const text = `does not load, so every user would be refused: ${loaded.problem.replace(`${file}: `, '')}`
    const remedy = 'Correct the file. If it needs packages or environment variables, provide them here too.'
    return [finding('failed', 'load', subject, text, remedy)]
  }
  const selected = await asUserCode(async () => findSelectedTypes(loaded.definition))
  const erasable = selected.filter(
    type => context.next.aggregates.get(type)?.definition.subject !== undefined,
  )
  const old = before === undefined ? undefined : await load(against)
  const changed = old === undefined ? [] : changedFiles(loaded, old)
  const wasPublic = against === null ? null : await publicRightsOf(old)
  const isPublic = await publicRightsOf(loaded)
  const ofUser = await asUserCode(async () => rightsOfInventedUser(loaded.definition))
  const review = 'Review who gains or loses access, and test the rules with givenUser.'
  return [
    finding('ok', 'load', subject, 'the rules for users load'),
    ...changed.map(name =>
      finding('warning', 'users', subject, `${name} has changed, so users may get other permissions`, review),
    ),
    ...checkIgnoredGrants(context.next, subject, [...isPublic, ...ofUser]),
    ...checkPublicQuestions(context.next, subject, isPublic, wasPublic),
    ...erasable
      .map(erasableMembers)
      .map(({ what, todo }) => finding('warning', 'users', subject, what, todo)),
  ]
}

/** Compares the rules' file and its imports, except aggregates and queries, which have checks of their own. */
function changedFiles({ parts }: LoadedUsers, old: LoadedUsers): readonly string[] {
  const known = new Set(old.parts.map(({ hash }) => hash))
  const config = dirname(parts[0]?.file ?? '')
  const names = parts.filter(({ hash }) => !known.has(hash)).map(({ file }) => relative(config, file))
  return names.filter(name => !/^(?:aggregates|queries)[\\/][^_]/.test(name))
}
