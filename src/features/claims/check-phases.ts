// The phases of a type's check (`type-check.ts`), and the findings that change them.

/**
 * | phase | meaning | a command that claims a value |
 * | --- | --- | --- |
 * | `starting` | The first round has not ended. | waits for it |
 * | `following` | Members with other code may have added values since the last round. | waits for a new round |
 * | `blocked` | A value is not reserved, and cannot be while a member may run other code. | fails, and is retried |
 * | `reserving` | A pass is reserving such values. | waits for the pass |
 * | `trusted` | Every value is reserved, while the members keep their code and the cluster its history. | proceeds |
 */
export type Phase = 'starting' | 'following' | 'blocked' | 'reserving' | 'trusted'

/**
 * - `doubt`: a member's code or the cluster's history has changed.
 * - `obstacle`: a value is not reserved, and not all members are known to run this code.
 * - `pass`: a value is not reserved, and all members run this code.
 * - `steady-round`: a round has ended, and all reachable members had this code throughout.
 * - `mixed-round`: a round has ended otherwise.
 */
export type Finding = 'doubt' | 'obstacle' | 'pass' | 'steady-round' | 'mixed-round'

export function nextPhase(phase: Phase, finding: Finding): Phase {
  switch (finding) {
    case 'doubt':
      return phase === 'trusted' ? 'following' : phase
    case 'obstacle':
      return 'blocked'
    case 'pass':
      return 'reserving'
    case 'steady-round':
      return 'trusted'
    case 'mixed-round':
      // A restart with the same code must not make commands wait. Other code is a doubt, which `isTrusted` sees at once.
      return phase === 'trusted' ? phase : 'following'
  }
}
