// Job templates: the site's, and the user's own, which can be saved, renamed and removed.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { Template, TemplateNames } from '../../../http/api/drafts.ts'
import { Refusal, Typed } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { withQuery } from '../shared/route.ts'
import { apiRequest, Refused } from '../shared/session.ts'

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

export function useTemplates(begin: (template: Template) => void): Templates {
  const [names, setNames] = useState<TemplateNames>({ own: [], site: [] })
  const [present, setPresent] = useState('')
  const [problem, setProblem] = useState<Refused>()
  const tried = async (work: () => Promise<void>): Promise<void> => {
    try {
      await work()
      setProblem(undefined)
    } catch (cause) {
      setProblem(
        cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.'),
      )
    }
  }
  useEffect(
    () => void tried(async () => setNames(await apiRequest<TemplateNames>('v1/view/templates'))),
    [],
  )
  return {
    names,
    present,
    problem,
    use: (name, whose) =>
      tried(async () => {
        begin(await apiRequest<Template>(withQuery('v1/view/template', { name, whose })))
        setPresent(whose === 'own' ? name : '')
      }),
    change: (change) =>
      tried(async () => {
        setNames(await apiRequest<TemplateNames>('v1/view/templates', { body: change }))
        setPresent(change.name ?? '')
      }),
  }
}

/** @param undo restores the input that a template replaced */
export function TemplateList({
  templates,
  undo,
}: {
  templates: Templates
  undo: (() => void) | undefined
}): Shown {
  const {
    names: { own, site },
    present,
    problem,
    use,
    change,
  } = templates
  const link =
    (whose: 'own' | 'site') =>
    (name: string): Shown => (
      <button
        type="button"
        class="link"
        key={`${whose} ${name}`}
        onClick={() => void use(name, whose)}
      >
        {plain(name)}
      </button>
    )
  const ownLink = (name: string): Shown =>
    name !== present ? (
      link('own')(name)
    ) : (
      <span key="present">
        {plain(name)}{' '}
        <NameDialog
          label="rename"
          name={name}
          onSave={(now: string) => void change({ was: name, name: now })}
        />{' '}
        <button type="button" class="link" onClick={() => void change({ was: name })}>
          remove
        </button>
      </span>
    )
  return (
    <div class="templates">
      {site.length > 0 && (
        <p>
          <span class="note">site templates</span> {site.map(link('site'))}
        </p>
      )}
      {own.length > 0 && (
        <p>
          <span class="note">your templates</span> {own.map(ownLink)}
        </p>
      )}
      {undo && (
        <p>
          <button type="button" class="link" onClick={undo}>
            restore previous input
          </button>
        </p>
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
}): Shown {
  const dialog = useRef<HTMLDialogElement>(null)
  const submit = (event: SubmitEvent): void => {
    const { elements } = event.target as HTMLFormElement
    const typed = (elements.namedItem('template') as HTMLInputElement).value.trim()
    if (typed !== '') onSave(typed)
  }
  return (
    <>
      <button
        type="button"
        class="link"
        disabled={!isReady}
        onClick={() => dialog.current!.showModal()}
      >
        {label}
      </button>
      <dialog ref={dialog} aria-label={label}>
        <form method="dialog" onSubmit={submit}>
          <label>
            template name <Typed name="template" value={name} maxLength={60} required />
          </label>
          <p class="choices">
            <button class="plain strong">Save</button>{' '}
            <button type="button" class="plain" onClick={() => dialog.current!.close()}>
              Close
            </button>
          </p>
        </form>
      </dialog>
    </>
  )
}
