// Runs the changes of the administration and profile pages: a dialog confirms each one, and its
// result appears in a banner or, if it is a secret, in a second dialog.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { RouteTo } from '../../../../protocol/api/route-request.ts'
import type { Done } from '../../../../protocol/api/routes.ts'
import { parseCredits } from '../../../../protocol/base/units.ts'
import { Refusal } from '../shared/components.tsx'
import { Button, Dialog } from '../shared/controls.tsx'
import { sentence } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { refreshNow } from '../shared/live.ts'
import { asRefused, call, Refused, type CallArgs } from '../shared/session.ts'
import { Banner } from '../shared/status.tsx'

/** A sentence for the banner, or the title and content of a dialog. */
type Result = string | { readonly title: string; readonly content: Inside }

export interface Action {
  readonly title: string
  /** The label of the button that confirms. */
  readonly label: string
  readonly isDanger?: boolean
  readonly content: Inside
  /** `field` returns the trimmed value of an input, or '' if there is none. */
  run(field: (name: string) => string): Promise<Result>
}

export type Ask = (action: Action) => void

/** Returns the function that opens an action's dialog, and the element to put below the header. */
export function useActions(): readonly [Ask, Rendered] {
  const [action, setAction] = useState<Action>()
  const [result, setResult] = useState<Result>()
  const banner = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (typeof result === 'string') banner.current?.scrollIntoView({ block: 'nearest' })
  }, [result])
  const ask: Ask = (next) => {
    setResult(undefined)
    setAction(next)
  }
  const finish = (done: Result): void => {
    setAction(undefined)
    setResult(done)
    refreshNow()
  }
  return [
    ask,
    <>
      <div role="status" ref={banner}>
        {typeof result === 'string' && (
          <Banner tone="good" title="Done">
            {sentence(result)}
          </Banner>
        )}
      </div>
      {action && (
        <Confirmation action={action} finish={finish} close={() => setAction(undefined)} />
      )}
      {typeof result === 'object' && (
        <Dialog title={result.title} onClose={() => setResult(undefined)}>
          {result.content}
        </Dialog>
      )}
    </>,
  ]
}

function Confirmation({
  action,
  finish,
  close,
}: {
  action: Action
  finish: (result: Result) => void
  close: () => void
}): Rendered {
  const [error, setError] = useState<Refused>()
  const isBusy = useRef(false)
  const submit = (form: HTMLFormElement): void => {
    if (isBusy.current) return
    isBusy.current = true
    setError(undefined)
    const values = new FormData(form)
    const field = (name: string): string => ((values.get(name) as string | null) ?? '').trim()
    Promise.resolve(field)
      .then(action.run.bind(action))
      .then(finish, (cause: unknown) => {
        isBusy.current = false
        setError(asRefused(cause))
      })
  }
  return (
    <Dialog
      title={action.title}
      onClose={close}
      onSubmit={submit}
      submitLabel={action.label}
      isDanger={action.isDanger}
    >
      <div class="action-content">
        {action.content}
        {error && <Refusal error={error} />}
      </div>
    </Dialog>
  )
}

/** Sends a change, and returns the daemon's description of it. */
export async function post<R extends RouteTo<Done>>(
  route: R,
  ...args: CallArgs<R>
): Promise<string> {
  return (await call(route, ...args)).detail
}

/** Converts typed credits to microcredits. @throws Refused */
export function amountOf(text: string): string {
  const amount = parseCredits(text)
  if (amount === undefined) throw new Refused('malformed', 'Enter an amount such as 50 or 0.25.')
  return String(amount)
}

export function ReasonInput(described: object): Rendered {
  return <input name="reason" required pattern=".*\S.*" maxlength={120} {...described} />
}

/** Selects a number of seconds, in the field `seconds`. */
export function PeriodSelect({
  initial,
  ...described
}: {
  initial: keyof typeof periodSeconds
}): Rendered {
  return (
    <select name="seconds" {...described}>
      {Object.entries(periodSeconds).map(([period, seconds]) => (
        <option value={seconds} selected={period === initial}>
          {period}
        </option>
      ))}
    </select>
  )
}

const periodSeconds = {
  '1 hour': 3_600,
  '1 day': 86_400,
  '7 days': 7 * 86_400,
  '30 days': 30 * 86_400,
} as const

/** Shows a secret with a button that copies it. */
export function Secret({ label, text }: { label: string; text: string }): Rendered {
  const [status, setStatus] = useState('')
  const copy = (): void =>
    void navigator.clipboard.writeText(text).then(
      () => setStatus('Copied'),
      () => setStatus('The browser refused to copy. Select the text instead.'),
    )
  return (
    <div class="secret">
      <textarea
        readonly
        rows={Math.min(8, Math.ceil(text.length / 60) + 1)}
        aria-label={label}
        value={text}
        onFocus={({ currentTarget }) => currentTarget.select()}
      />
      <div class="row">
        <Button kind="primary" onClick={copy}>
          Copy {label}
        </Button>
        <span class="note" role="status">
          {status}
        </span>
      </div>
    </div>
  )
}
