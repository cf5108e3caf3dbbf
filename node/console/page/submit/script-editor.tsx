// The script field of the submit form, and the choice of which dropped file to run.

import type { RefObject } from 'preact'
import { Button, Field } from '../shared/controls.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Banner } from '../shared/status.tsx'
import { unixText } from './script-file.ts'

const hint = 'Type or paste commands here, such as\n\nRscript plot.R'
const choicesMax = 24

/** The script of a template is folded away, because its form is what the user fills in. */
export function ScriptEditor({
  script,
  template,
  area,
  set,
}: {
  script: string
  template: string | undefined
  area: RefObject<HTMLTextAreaElement | null>
  set: (script: string) => void
}): Rendered {
  const editor = (
    <Field label="Script">
      <textarea
        class="script"
        ref={area}
        spellcheck={false}
        rows={Math.min(18, Math.max(7, script.split('\n', 18).length + 1))}
        value={script}
        placeholder={hint}
        onInput={(event) => set(unixText(event.currentTarget.value))}
      />
    </Field>
  )
  if (template === undefined) return editor
  return (
    <details>
      <summary>Show the script of template {plain(template)}</summary>
      {editor}
    </details>
  )
}

export function ScriptChoice({
  paths,
  choose,
}: {
  paths: readonly string[]
  choose: (path: string) => void
}): Rendered {
  return (
    <Banner tone="busy" role="status" title="Which file do you want to run?">
      <p class="row script-choice">
        {paths.slice(0, choicesMax).map((path) => (
          <Button key={path} onClick={() => choose(path)}>
            Run {plain(path)}
          </Button>
        ))}
      </p>
      {paths.length > choicesMax && (
        <label>
          Or one of {plural(paths.length - choicesMax, 'other file')}{' '}
          <select onChange={(event) => choose(event.currentTarget.value)}>
            <option value="">Choose…</option>
            {paths.slice(choicesMax, 1_000).map((path) => (
              <option key={path} value={path}>
                {plain(path)}
              </option>
            ))}
          </select>
        </label>
      )}
    </Banner>
  )
}

/** Selects a line of the script. */
export function markLine(area: HTMLTextAreaElement, line: number): void {
  const before =
    area.value
      .split('\n')
      .slice(0, line - 1)
      .join('\n').length + (line > 1 ? 1 : 0)
  const end = area.value.indexOf('\n', before)
  area.closest('details')?.setAttribute('open', '')
  area.focus()
  area.setSelectionRange(before, end < 0 ? area.value.length : end)
}
