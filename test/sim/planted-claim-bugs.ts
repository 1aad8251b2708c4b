// Planted bugs in the unique values of groups, and of releases that change them.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 20, inWorld: 'groups' } as const

export const claimBugs: readonly PlantedBug[] = [
  {
    name: 'second-holder-not-entered',
    what: 'a pass reports a second holder, but does not enter it in the register',
    seedsMax: 20,
    inWorld: 'claims',
    changes: [
      {
        file: 'src/aggregates/claims.ts',
        find: 'else if (!isHeld) return holder',
        replace: 'else if (holder) return holder',
      },
    ],
  },
  {
    name: 'edit-outside-claims-ignored',
    what: 'only the source of `claims` counts as its code',
    seedsMax: 20,
    inWorld: 'claims',
    changes: [
      { file: 'src/features/claims/claims-code.ts', find: 'recordHash ?? definitionId', replace: 'code' },
    ],
  },
  {
    ...common,
    name: 'claims-of-members-ignored',
    what: 'a command reserves nothing unless the addressed aggregate has claims',
    changes: [
      {
        file: 'src/aggregates/claim-decisions.ts',
        find: ' && others?.some(hasClaims) !== true',
        replace: '',
      },
    ],
  },
  {
    ...common,
    name: 'claim-in-the-name-of-the-addressed',
    what: 'the register names the addressed aggregate instead of the member that takes the value',
    changes: [
      {
        file: 'src/aggregates/claim-decisions.ts',
        find: 'aggregate: one.key,',
        replace: 'aggregate: actor.key,',
      },
    ],
  },
  {
    ...common,
    name: 'claim-reserved-for-another-member',
    what: 'a command that is decided again gives a value to another member than the one it was reserved for',
    changes: [
      {
        file: 'src/aggregates/claims.ts',
        find: 'some.every(one => names.has(nameOf(one)))',
        replace: 'some.every(one => all.some(({ claim }) => claim === one.claim))',
      },
    ],
  },
  {
    ...common,
    name: 'claim-for-two-members',
    what: 'one command gives the same value to two members',
    changes: [
      {
        file: 'src/core/aggregate/claims.ts',
        find: 'if (wanted.has(normalize(claim)))',
        replace: 'if (false)',
      },
    ],
  },
]
