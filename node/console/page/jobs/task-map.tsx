// The task map of a job: one cell per task or group of tasks, showing the worst state. Arrow keys
// move the focus, and Enter lists a cell's tasks.

import { useRef } from 'preact/hooks'
import type { TaskMap } from '../../../../protocol/api/console.ts'
import { plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'

type Field = TaskMap['fields'][number]

/**
 * State symbols, so that no state is indicated by color alone. Done is filled and waiting is empty,
 * so that other states stand out.
 */
const signs: Readonly<Record<Field['state'], string>> = {
  waiting: '',
  queued: '…',
  running: '▶',
  returning: '↩',
  done: '',
  failed: '✕',
  cancelled: '○',
}

/** @param chosen the task ranges of the selected cell */
export function TaskFields({
  map: { fields, tasksEach },
  chosen,
  choose,
}: {
  map: TaskMap
  chosen: string
  choose: (tasks: string) => void
}): Rendered {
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
        aria-label="task map: arrow keys move, Enter lists the tasks"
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
            {signs[field.state]}
          </button>
        ))}
      </div>
      {tasksEach > 1 && (
        <p class="hint note">Each cell shows the worst state of {plural(tasksEach, 'task')}.</p>
      )}
    </>
  )
}

function titleOf({ tasks, state }: Field): string {
  return `${/^\d+$/.test(tasks) ? 'task' : 'tasks'} ${tasks}: ${state}`
}
