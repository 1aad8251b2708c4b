// Records which cluster owns a PostgreSQL store. The first cluster to claim the store fills the row.
import type { Session } from './connections.ts'

/** Among concurrent claims, the first to lock the row wins. The others wait and then find it filled. */
export async function clusterOf(
  session: Session,
  { schema, claim }: { readonly schema: string; readonly claim: string | null },
): Promise<string | null> {
  if (claim !== null) {
    const update = `update ${schema}.store set cluster_id = $1 where id = 1 and cluster_id is null`
    await session.transaction(() => session.query(update, [claim]))
  }
  // This needs a separate statement, because one that waited for a lock does not see the winner's commit.
  const [row] = await session.query<{ cluster: string | null }>(
    `select cluster_id as cluster from ${schema}.store where id = 1`,
  )
  return row?.cluster ?? null
}
