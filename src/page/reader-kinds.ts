// Lets every view recognise activities and workflows. Only the status distinguishes them from handlers and process managers.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { NodeStatus } from '../api/node-api.ts'
import { kindAmong } from '../api/readers/describe-calls.ts'
import { hrefOf } from './routes.ts'

export const Reactions = createContext<NodeStatus['reactions']>([])

export function useKindOf(): (kind: string, name: string) => string {
  const reactions = useContext(Reactions)
  return (kind, name) => kindAmong(reactions, kind, name)
}

/** Links a workflow to its runs, and any other reader to its entry in Processing. */
export function useHrefOfReader(): (kind: string, name: string) => string {
  const kindOf = useKindOf()
  return (kind, name) =>
    hrefOf(kindOf(kind, name) === 'workflow' ? ['workflows', name] : ['processing', kind, name])
}
