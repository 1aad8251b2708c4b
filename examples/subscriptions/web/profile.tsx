// The name of the signed-in user, which the other members see, and its erasure.
import { useAnswer, useCommand } from 'glyn-node/react'
import { useEffect } from 'react'
import { Card, CommandProblem, Problem } from './card.tsx'
import { glyn, portal, profile } from './glyn.ts'
import type { User } from './sign-in/session.ts'

const saveAgainMs = 10_000

/** Stores the provider's name for the other members, unless the user is erased. Returns the name to show. */
export function useOwnName({ id, name }: User) {
  const { answer } = useAnswer(glyn, portal, 'profile', { user: id })
  const { send, error } = useCommand(glyn, profile, id)
  const maySave = answer !== undefined && !answer?.erasure
  useEffect(() => {
    if (!maySave) return
    let isWanted = true
    async function save() {
      const outcome = await send({ type: 'SetName', data: { name: name.slice(0, 80) } })
      // The hook has retried a lost response. Any other failure must not leave the user without a name either.
      if (outcome === undefined && isWanted) timer = setTimeout(save, saveAgainMs)
    }
    let timer = setTimeout(save)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [send, name, maySave])
  return {
    /** Undefined until it is known whether the user is erased. */
    name: maySave ? name : answer?.name,
    isUnsaved: maySave && error !== undefined && answer === null,
  }
}

export function Profile({ userId, isUnsaved }: { userId: string; isUnsaved: boolean }) {
  const own = useAnswer(glyn, portal, 'profile', { user: userId })
  const command = useCommand(glyn, profile, userId)
  const { name, erasure } = own.answer ?? {}
  const erase = () =>
    confirm('Erase your name from all organisations? This cannot be undone.') &&
    command.send({ type: 'Erase' })
  return (
    <Card title="Your data" of={own}>
      <p role="status" className={erasure ? '' : 'note'}>
        {erasure
          ? `Your name ${erasure === 'done' ? 'was' : 'is being'} erased. Members now see you as ${name}.`
          : 'You can erase your name. Your memberships and tickets stay, without it.'}
      </p>
      {isUnsaved && <Problem text="Your name is not saved yet. This page keeps trying." />}
      <CommandProblem of={command} />
      {!erasure && (
        <button type="button" disabled={command.isPending} onClick={erase}>
          Erase my name
        </button>
      )}
    </Card>
  )
}
