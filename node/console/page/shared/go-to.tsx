// A dialog that navigates to a page, job or site by name. `/` opens it on pages without a search
// field.

import { useState } from 'preact/hooks'
import { Dialog, Field } from './controls.tsx'
import type { Rendered } from './html.ts'
import { linkTo } from './route.ts'
import { searchTarget } from './search-target.ts'

const suggestionsMax = 6

export function GoTo({
  pages,
  close,
}: {
  pages: readonly { readonly path: string; readonly title: string; readonly section?: string }[]
  close: () => void
}): Rendered {
  const [typed, setTyped] = useState('')
  const lower = typed.trim().toLowerCase()
  const suggestions = pages
    .filter(({ title, section = '' }) => `${section} ${title}`.toLowerCase().includes(lower))
    .slice(0, suggestionsMax)
  const go = (form: HTMLFormElement): void => {
    const text = form.querySelector('input')!.value.trim()
    if (text === '') return
    const names = [
      ...pages.map(({ path, title }) => [title, path] as const),
      ...pages.map(({ path, section = '' }) => [section, path] as const),
    ]
    const { path, like } = searchTarget(
      text,
      pages.map((page) => page.path),
      names,
    )
    location.hash = linkTo(path, { like })
    close()
  }
  return (
    <Dialog title="Search" onClose={close} onSubmit={go} submitLabel="Go">
      <Field label="Go to a job, site or page">
        <input
          type="search"
          name="where"
          maxLength={100}
          autocomplete="off"
          placeholder="Name or job ID"
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </Field>
      <div class="suggestions">
        {suggestions.map(({ path, title, section }) => (
          <a key={path} href={linkTo(path)} onClick={close}>
            {title} {section !== title && <span class="note">{section}</span>}
          </a>
        ))}
      </div>
    </Dialog>
  )
}
