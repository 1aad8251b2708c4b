// Projections: read models in the user's own database. This is the node's side; the loop is in `src/client/projection`.
import type { NodeApi } from '../../api/node-api.ts'
import { createProject, type ProjectNeeds } from '../../client/projection/run-projection.ts'
import { createEntryHashes, type EntryHashesNeeds } from './entry-hashes.ts'
import { createProjectionsApi, type ProjectionsApiNeeds } from './projections-api.ts'
import { createRemovalSearch, type RemovalSearchNeeds } from './removal-search.ts'

export { formatEntryHash } from './entry-hashes.ts'

export type ProjectionsNeeds = EntryHashesNeeds &
  RemovalSearchNeeds &
  Omit<ProjectionsApiNeeds, 'hashes' | 'findRemoval'> &
  Omit<ProjectNeeds, 'projections' | 'clock'>

export function startProjections(needs: ProjectionsNeeds): Pick<NodeApi, 'projections' | 'project'> {
  const projections = createProjectionsApi({
    ...needs,
    hashes: createEntryHashes(needs),
    findRemoval: createRemovalSearch(needs),
  })
  return { projections, project: createProject({ ...needs, projections }) }
}
