// What an administrator does for the whole site: takes it out of work and back, and has the config
// read again. A drain says first what it means now.

import { useRef, useState } from 'preact/hooks'
import type { DrainPreview } from '../../../http/api/console.ts'
import type { ReloadResponse } from '../../../http/api/site.ts'
import { Command, Refusal } from '../shared/components.tsx'
import { plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { ask, Refused } from '../shared/session.ts'
import { drainWords, reloadWords } from './site-text.ts'

export function SiteOrders({ isDrained }: { isDrained: boolean }): Shown {
  const [said, setSaid] = useState<string | Refused>('')
  const [preview, setPreview] = useState<DrainPreview>()
  const dialog = useRef<HTMLDialogElement>(null)
  const give = (work: Promise<string>): void =>
    void work.then(setSaid, (error: unknown) =>
      setSaid(error instanceof Refused ? error : new Refused('away', 'The site does not answer.')),
    )
  const drain = (wanted: 0 | 1, reason = ''): void =>
    give(
      ask<{ readonly detail: string }>('v1/drain', { body: { drain: wanted, reason } }).then(
        ({ detail }) => sentence(detail),
      ),
    )
  const askFirst = (): void =>
    give(
      ask<DrainPreview>('v1/view/drain').then((found) => {
        setPreview(found)
        dialog.current?.showModal()
        return ''
      }),
    )
  const sure = (event: SubmitEvent): void => {
    const isMeant = (event.submitter as HTMLButtonElement | null)?.value === 'drain'
    const reason = new FormData(event.target as HTMLFormElement).get('reason')
    if (isMeant) drain(1, typeof reason === 'string' ? reason.trim() : '')
  }
  return (
    <>
      <div class="orders" role="group" aria-label="orders for the site">
        {isDrained ? (
          <button type="button" class="plain" onClick={() => drain(0)}>
            Take it back into work
          </button>
        ) : (
          <button type="button" class="plain" onClick={askFirst}>
            Drain…
          </button>
        )}
        <button
          type="button"
          class="plain"
          onClick={() => give(ask<ReloadResponse>('v1/reload', { body: {} }).then(reloadWords))}
        >
          Reload config
        </button>
        <span class="said" role="status">
          {typeof said === 'string' ? plain(said) : ''}
        </span>
      </div>
      {said instanceof Refused && <Refusal error={said} />}
      <dialog ref={dialog} aria-label="drain">
        {preview && (
          <form method="dialog" onSubmit={sure}>
            <h2>Take {preview.site} out of work?</h2>
            {drainWords(preview).map((line) => (
              <p>{line}</p>
            ))}
            <p class="form">
              <label>
                <span>why, for other operators</span>
                <input name="reason" maxlength={200} />
              </label>
            </p>
            <p class="choices">
              <button class="plain strong" value="drain">
                Drain {preview.site}
              </button>{' '}
              <button class="plain" value="">
                Leave it
              </button>
            </p>
            <p class="more">
              <Command words="gridnode drain --reason TEXT" />
            </p>
          </form>
        )}
      </dialog>
    </>
  )
}
