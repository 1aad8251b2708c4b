// Lets every view call an activity an activity. Only the status distinguishes it from a handler.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { NodeStatus } from '../api/node-api.ts'
import { kindAmong } from '../api/readers/describe-calls.ts'

export const Reactions = createContext<NodeStatus['reactions']>([])

export function useKindOf(): (kind: string, name: string) => string {
  const reactions = useContext(Reactions)
  return (kind, name) => kindAmong(reactions, kind, name)
}
