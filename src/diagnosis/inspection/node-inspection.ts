// Wires up aggregate inspection: the parts that run on the leader, and the API that calls them.
import type { InspectionApi } from '../../api/status/inspection.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { createAggregateInspector, type InspectorInit } from './aggregate-inspector.ts'
import { createInspectionApi, type InspectionInit } from './inspection-api.ts'
import type { RebuildNeeds } from './rebuild-snapshot.ts'
import { createSnapshotRebuilder } from './snapshot-rebuilder.ts'

export type NodeInspectionNeeds = Omit<
  InspectorInit & RebuildNeeds & InspectionInit,
  'cipher' | 'inspector' | 'rebuilder'
> & {
  readonly erasure: { readonly cipher: SubjectCipher }
}

export function createNodeInspection(needs: NodeInspectionNeeds): InspectionApi {
  const init = { ...needs, cipher: needs.erasure.cipher }
  return createInspectionApi({
    ...needs,
    inspector: createAggregateInspector(init),
    rebuilder: createSnapshotRebuilder(init),
  })
}
