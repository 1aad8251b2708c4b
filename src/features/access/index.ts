// Named access tokens of the HTTP API.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { CatchUp } from '../../cluster/controller/catch-up.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import type { Clock } from '../../core/clock.ts'
import { createTokensApi } from './access-tokens.ts'

/** A request with an unknown token waits this long before it is refused. */
const learnTokensMs = 2000

export interface AccessNeeds {
  readonly state: () => ClusterState
  readonly controller: Pick<ControllerLog, 'submit'>
  readonly catchUp: CatchUp
  readonly clock: Clock
}

export function startAccess(
  needs: AccessNeeds,
): Pick<NodeApi, 'tokens' | 'accessTokens' | 'learnAccessTokens'> {
  const { state, controller, catchUp, clock } = needs
  return {
    tokens: createTokensApi({ tokens: () => state().tokens, controller, catchUp, clock }),
    accessTokens: () => state().tokens,
    async learnAccessTokens({ timeoutMs = learnTokensMs } = {}) {
      await catchUp({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
    },
  }
}
