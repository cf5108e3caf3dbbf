// Hooks that connect the submit form to the daemon: parsing the draft, and loading an earlier job.

import { useEffect, useState } from 'preact/hooks'
import type { DraftResponse, DraftRow, Template } from '../../../../protocol/api/drafts.ts'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { call, Refused } from '../shared/session.ts'
import { emptyForm, type Form } from './form-state.ts'
import { draftBody, isOf, parseDraft, type DraftText, type ParsedDraft } from './parsed-draft.ts'
import { isDefiniteError } from './submit-job.ts'

const priceRefreshMs = 30_000

/** Has the daemon parse the draft. The last response stays visible until the next one arrives. */
export function useDraft(form: DraftText): {
  readonly draft: DraftResponse | undefined
  readonly isPresent: boolean
  readonly isOffline: boolean
} {
  const [last, setLast] = useState<ParsedDraft>()
  const [isOffline, setOffline] = useState(false)
  const { script, fileName, args, options, again, platform } = form
  const [refreshes, setRefreshes] = useState(0)
  // Refreshes periodically, because prices change even if the draft does not.
  useEffect(() => {
    const timer = setInterval(() => {
      if (document.visibilityState === 'visible') setRefreshes((before) => before + 1)
    }, priceRefreshMs)
    return () => clearInterval(timer)
  }, [])
  useEffect(() => {
    if (script.trim() === '') return setLast(undefined)
    const stop = new AbortController()
    void parseDraft(form, {
      signal: stop.signal,
      ask: (body) => call('POST /v1/view/draft', { signal: stop.signal, body }),
      isAnswer: isDefiniteError,
      lost: () => setOffline(true),
    }).then((response) => {
      if (!response) return
      setLast(response)
      setOffline(false)
    })
    return () => stop.abort()
  }, [script, fileName, args, options, again, platform, refreshes])
  return { draft: last?.draft, isPresent: isOf(last, form), isOffline }
}

/** Returns the settings of a job whose script sets none, which include the site's defaults. */
export function useDefaults(): readonly DraftRow[] {
  const [rows, setRows] = useState<readonly DraftRow[]>([])
  useEffect(() => {
    const stop = new AbortController()
    call('POST /v1/view/draft', { signal: stop.signal, body: draftBody(emptyForm) }).then(
      (draft) => setRows(draft.rows.filter(({ what }) => what !== 'name')),
      // The draft of the user's script also has the defaults, and reports any error.
      () => undefined,
    )
    return () => stop.abort()
  }, [])
  return rows
}

/** Converts options to field values, with repeated options on separate lines. */
export function typedOf(options: Template['options']): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...Map.groupBy(options, ({ name }) => name)].map(([name, all]) => [
      name,
      all.map(({ value }) => value).join('\n'),
    ]),
  )
}

/** Fills the form from an earlier job, or from some of its tasks. */
export function useResubmit(
  query: PageRoute['query'],
  replace: (form: Form) => void,
  fail: (cause: unknown) => void,
): void {
  const param = (name: string): string => query.get(name) ?? ''
  const [job, tasks] = [param('again'), param('tasks')]
  const sizes = Object.fromEntries(
    ['cores', 'memory', 'gpus', 'walltime'].flatMap((name) =>
      param(name) ? [[name, param(name)]] : [],
    ),
  )
  useEffect(() => {
    if (job === '') return undefined
    const stop = new AbortController()
    call('GET /v1/view/jobs/:id/again', { id: job, signal: stop.signal }).then(
      ({ script, args, options, subsetOptions = [], inputs, inputsGone, leftOut, platform }) => {
        const typed = typedOf(tasks ? [...options, ...subsetOptions] : options)
        const limit = /%\d+$/.exec(typed['array'] ?? '')?.[0] ?? ''
        replace({
          ...emptyForm,
          rerunOf: job,
          script,
          args,
          options: { ...typed, ...(tasks && { array: tasks + limit }), ...sizes },
          ...(inputs && { again: { ...inputs, job } }),
          ...(inputsGone && { gone: { ...inputsGone, job } }),
          platform,
          ...(leftOut && { leftOut }),
        })
        // A reload must keep the user's edits instead of loading the job again.
        history.replaceState(history.state, '', linkTo('submit'))
      },
      (cause: unknown) => {
        if (cause instanceof Refused || !stop.signal.aborted) fail(cause)
      },
    )
    return () => stop.abort()
  }, [job, tasks, JSON.stringify(sizes)])
}
