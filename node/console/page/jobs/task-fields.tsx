// The map of a job's tasks: a field for each, or for as many as fit, in which the worst state
// shows. Arrows move, Enter lists the tasks of a field.

import { useRef } from 'preact/hooks'
import type { TaskMap } from '../../../http/api/console.ts'
import { plural, signs } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'

/** A full field is done and an empty one waits, so that the others catch the eye. */
const unsigned: readonly string[] = ['done', 'waiting']

type Field = TaskMap['fields'][number]

/** @param chosen the tasks of the chosen field, as ranges */
export function TaskFields({
  map: { fields, tasksEach },
  chosen,
  choose,
}: {
  map: TaskMap
  chosen: string
  choose: (tasks: string) => void
}): Shown {
  const group = useRef<HTMLDivElement>(null)
  const current = Math.max(
    0,
    fields.findIndex(({ tasks }) => tasks === chosen),
  )
  const move = (event: KeyboardEvent): void => {
    const buttons = [...group.current!.querySelectorAll('button')]
    const at = buttons.indexOf(event.target as HTMLButtonElement)
    const inRow = buttons.filter((one) => one.offsetTop === buttons[0]!.offsetTop).length
    const steps: Readonly<Record<string, number>> = {
      ArrowRight: 1,
      ArrowLeft: -1,
      ArrowDown: inRow,
      ArrowUp: -inRow,
      Home: -at,
      End: buttons.length - 1 - at,
    }
    const step = steps[event.key]
    if (step === undefined) return
    event.preventDefault()
    buttons[at + step]?.focus()
  }
  return (
    <>
      <div
        class="fields"
        role="group"
        ref={group}
        onKeyDown={move}
        aria-label="map of the tasks: arrows move, Enter lists"
      >
        {fields.map((field, index) => (
          <button
            type="button"
            key={index}
            class={field.state}
            title={titleOf(field)}
            aria-label={titleOf(field)}
            aria-pressed={field.tasks === chosen}
            tabIndex={index === current ? 0 : -1}
            onClick={() => choose(field.tasks === chosen ? '' : field.tasks)}
          >
            {unsigned.includes(field.state) ? '' : signs[field.state]}
          </button>
        ))}
      </div>
      {tasksEach > 1 && <p class="hint">each field {plural(tasksEach, 'task')}, the worst shows</p>}
    </>
  )
}

function titleOf({ tasks, state }: Field): string {
  return `${/^\d+$/.test(tasks) ? 'task' : 'tasks'} ${tasks}: ${state}`
}
