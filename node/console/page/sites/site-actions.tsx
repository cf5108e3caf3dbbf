// Administrative actions for the site: drain, resume and reload the configuration. Drain previews
// its effect before it asks for confirmation.

import { useRef, useState } from 'preact/hooks'
import type { DrainPreview } from '../../../http/api/console.ts'
import type { ReloadResponse } from '../../../http/api/site.ts'
import { Command, Refusal } from '../shared/components.tsx'
import { plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { describeDrain, describeReload } from './site-text.ts'

export function SiteActions({ isDrained }: { isDrained: boolean }): Shown {
  const [outcome, setOutcome] = useState<string | Refused>('')
  const [preview, setPreview] = useState<DrainPreview>()
  const dialog = useRef<HTMLDialogElement>(null)
  const report = (work: Promise<string>): void =>
    void work.then(setOutcome, (error: unknown) =>
      setOutcome(
        error instanceof Refused ? error : new Refused('away', 'The site is not responding.'),
      ),
    )
  const drain = (state: 0 | 1, reason = ''): void =>
    report(
      apiRequest<{ readonly detail: string }>('v1/drain', { body: { drain: state, reason } }).then(
        ({ detail }) => sentence(detail),
      ),
    )
  const showPreview = (): void =>
    report(
      apiRequest<DrainPreview>('v1/view/drain').then((found) => {
        setPreview(found)
        dialog.current?.showModal()
        return ''
      }),
    )
  const confirm = (event: SubmitEvent): void => {
    const isConfirmed = (event.submitter as HTMLButtonElement | null)?.value === 'drain'
    const reason = new FormData(event.target as HTMLFormElement).get('reason')
    if (isConfirmed) drain(1, typeof reason === 'string' ? reason.trim() : '')
  }
  return (
    <>
      <div class="orders" role="group" aria-label="site actions">
        {isDrained ? (
          <button type="button" class="plain" onClick={() => drain(0)}>
            Resume
          </button>
        ) : (
          <button type="button" class="plain" onClick={showPreview}>
            Drain…
          </button>
        )}
        <button
          type="button"
          class="plain"
          onClick={() =>
            report(apiRequest<ReloadResponse>('v1/reload', { body: {} }).then(describeReload))
          }
        >
          Reload config
        </button>
        <span class="said" role="status">
          {typeof outcome === 'string' ? plain(outcome) : ''}
        </span>
      </div>
      {outcome instanceof Refused && <Refusal error={outcome} />}
      <dialog ref={dialog} aria-label="drain">
        {preview && (
          <form method="dialog" onSubmit={confirm}>
            <h2>Drain {preview.site}?</h2>
            {describeDrain(preview).map((line) => (
              <p>{line}</p>
            ))}
            <p class="form">
              <label>
                <span>reason, shown to other administrators</span>
                <input name="reason" maxlength={200} />
              </label>
            </p>
            <p class="choices">
              <button class="plain strong" value="drain">
                Drain {preview.site}
              </button>{' '}
              <button class="plain" value="">
                Close
              </button>
            </p>
            <p class="more">
              <Command line="gridnode drain --reason TEXT" />
            </p>
          </form>
        )}
      </dialog>
    </>
  )
}
