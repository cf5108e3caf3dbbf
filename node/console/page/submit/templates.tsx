// Job templates: the site's, and the user's own, which can be saved, renamed and removed.

import { useEffect, useState } from 'preact/hooks'
import type { Template, TemplateNames } from '../../../../protocol/api/drafts.ts'
import { Refusal, Typed } from '../shared/components.tsx'
import { Dialog, Field } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { asRefused, call, type Refused } from '../shared/session.ts'

interface Change {
  readonly was?: string
  readonly name?: string
  readonly template?: Template
}

export interface Templates {
  readonly names: TemplateNames
  /** Name of the user's most recently used or saved template. */
  readonly present: string
  readonly problem: Refused | undefined
  use(name: string, whose: 'own' | 'site'): Promise<void>
  change(change: Change): Promise<void>
}

export function useTemplates(begin: (template: Template, name: string) => void): Templates {
  const [names, setNames] = useState<TemplateNames>({ own: [], site: [] })
  const [present, setPresent] = useState('')
  const [problem, setProblem] = useState<Refused>()
  const tried = async (work: () => Promise<void>): Promise<void> => {
    try {
      await work()
      setProblem(undefined)
    } catch (cause) {
      setProblem(asRefused(cause))
    }
  }
  useEffect(() => void tried(async () => setNames(await call('GET /v1/view/templates'))), [])
  return {
    names,
    present,
    problem,
    use: (name, whose) =>
      tried(async () => {
        begin(await call('GET /v1/view/template', { query: { name, whose } }), name)
        setPresent(whose === 'own' ? name : '')
      }),
    change: (change) =>
      tried(async () => {
        setNames(await call('POST /v1/view/templates', { body: change }))
        setPresent(change.name ?? '')
      }),
  }
}

export function TemplateList({ templates }: { templates: Templates }): Rendered {
  const { names, present, problem, use, change } = templates
  const cards = (['site', 'own'] as const).flatMap((whose) =>
    names[whose].map((name, at) => (
      <li key={`${whose} ${name}`} class="card">
        <button type="button" class="link" onClick={() => void use(name, whose)}>
          {plain(name)}
        </button>
        <span class="note">{whose === 'site' ? 'Site template' : 'Your template'}</span>
        <span>{plain(names.descriptions?.[whose][at] ?? '')}</span>
        {whose === 'own' && name === present && (
          <span class="row">
            <NameDialog
              label="Rename"
              name={name}
              onSave={(now: string) => void change({ was: name, name: now })}
            />
            <button type="button" class="link" onClick={() => void change({ was: name })}>
              Remove
            </button>
          </span>
        )}
      </li>
    )),
  )
  return (
    <div class="templates">
      {cards.length > 0 && (
        <>
          <h2>Start from a template</h2>
          <ul>{cards}</ul>
        </>
      )}
      {problem && <Refusal error={problem} />}
    </div>
  )
}

/** A button that prompts for a template name. */
export function NameDialog({
  label,
  name,
  onSave,
  isReady = true,
}: {
  label: string
  name: string
  onSave: (name: string) => void
  isReady?: boolean
}): Rendered {
  const [isOpen, setOpen] = useState(false)
  const submit = ({ elements }: HTMLFormElement): void => {
    const typed = (elements.namedItem('template') as HTMLInputElement).value.trim()
    if (typed !== '') onSave(typed)
    setOpen(false)
  }
  return (
    <>
      <button type="button" class="link" disabled={!isReady} onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && (
        <Dialog title={label} onClose={() => setOpen(false)} onSubmit={submit} submitLabel="Save">
          <Field label="Template name">
            <Typed name="template" value={name} maxLength={60} required />
          </Field>
        </Dialog>
      )}
    </>
  )
}
