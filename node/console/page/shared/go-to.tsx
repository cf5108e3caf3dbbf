// A dialog that navigates to a page, job or site by name. `/` opens it on pages without a search
// field.

import { useEffect, useRef } from 'preact/hooks'
import type { Shown } from './html.ts'
import { linkTo } from './route.ts'
import { searchTarget } from './search-target.ts'

export function GoTo({
  pages,
  close,
}: {
  /** First route segment of each page. */
  pages: readonly string[]
  close: () => void
}): Shown {
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => dialog.current!.showModal(), [])
  const go = (event: SubmitEvent): void => {
    const { elements } = event.target as HTMLFormElement
    const typed = (elements.namedItem('where') as HTMLInputElement).value.trim()
    if (typed === '') return
    const { path, like } = searchTarget(typed, pages)
    location.hash = linkTo(path, { like })
  }
  return (
    <dialog ref={dialog} aria-label="go to" onClose={close}>
      <form method="dialog" onSubmit={go}>
        <label>
          go to <input type="search" name="where" maxLength={100} placeholder="job, site or page" />
        </label>
        <p class="choices">
          <button class="plain strong">Go</button>{' '}
          <button type="button" class="plain" onClick={() => dialog.current!.close()}>
            Close
          </button>
        </p>
      </form>
    </dialog>
  )
}
