// The Submit page: a script, input files and the options of the command line. The parsed request is
// shown while the user types, and no job or file is sent until the user submits.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import type { AgainResponse, DraftResponse, Template } from '../../../http/api/drafts.ts'
import type { QuoteResponse } from '../../../http/api/quotes.ts'
import { Refusal } from '../shared/components.tsx'
import { plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { submitCommand } from './as-command.ts'
import { CopyCommand } from './copy-command.tsx'
import { isEmpty, joined, nothingDropped, placed, type Dropped } from './dropped.ts'
import { fromDrop } from './from-drop.ts'
import { ParsedDraftView } from './parsed-draft-view.tsx'
import { isOf, optionList, parseDraft, type DraftText, type ParsedDraft } from './parsed-draft.ts'
import { Plans } from './plans.tsx'
import { PriceEstimate } from './price-estimate.tsx'
import { Files, type PurgedInputs } from './submit-files.tsx'
import { isDefiniteError, quote, submitJob, type Choice } from './submit-job.ts'
import { MoreOptions, Options } from './submit-options.tsx'
import { submitLabel } from './submit-text.ts'
import { NameDialog, TemplateList, useTemplates } from './templates.tsx'
import { throttle } from './throttle.ts'
import { useUploadCheck } from './use-upload-check.ts'

interface Written extends DraftText {
  readonly dropped: Dropped
  readonly again?: (AgainResponse['inputs'] & { readonly job: string }) | undefined
  /** Inputs of an earlier job that the site no longer stores. */
  readonly gone?: PurgedInputs | undefined
  /** Settings of the earlier job that were not copied. */
  readonly leftOut?: readonly string[] | undefined
}

const empty: Written = {
  script: '',
  fileName: 'script',
  args: '',
  options: {},
  dropped: nothingDropped,
}
/** Clears the fields that come from an earlier job. */
const noEarlierJob = { again: undefined, gone: undefined, leftOut: undefined }
/** Preserves the form while the user visits other pages. */
let saved = empty
const hint = '#!/bin/sh\n\nWrite or paste a script,\nor drop its file.'
const scriptBytesMax = 1024 * 1024
const candidatesMax = 20

export function Submit({ place: { query } }: { place: PageRoute }): Shown {
  const [written, setWritten] = useState(saved)
  const [problem, setProblem] = useState<Refused>()
  const [progress, setProgress] = useState('')
  const [prices, setPrices] = useState<QuoteResponse>()
  const [choice, setChoice] = useState<Choice>()
  const area = useRef<HTMLTextAreaElement>(null)
  const change = (part: Partial<Written>): void => {
    saved = { ...saved, ...part }
    setWritten(saved)
    if (!('dropped' in part)) clearPrices()
  }
  const clearPrices = (): void => {
    setPrices(undefined)
    setChoice(undefined)
  }
  const [before, setBefore] = useState<Written>()
  const begin = ({ options, ...template }: Template): void => {
    setBefore(saved.script.trim() === '' ? undefined : saved)
    change({ ...noEarlierJob, ...template, options: typedOf(options) })
  }
  const templates = useTemplates(begin)
  const undo =
    before &&
    ((): void => {
      setBefore(undefined)
      change({ ...noEarlierJob, ...before })
    })
  useResubmit(query, change, setProblem)
  const { draft, isPresent } = useDraft(written)
  // Memoized, because there may be 100,000 files and every keystroke renders the page.
  const files = useMemo(
    () => placed(written.dropped, draft?.inputs ?? []),
    [written.dropped, draft?.inputs],
  )
  const ahead = useUploadCheck(written.dropped, (dropped) => change({ dropped }))
  const missing = written.again ? [] : files.missing
  const gone = isEmpty(written.dropped) ? written.gone : undefined
  const sizeBytes =
    files.files.reduce((sum, { bytes }) => sum + bytes, 0) + (written.again?.sizeBytes ?? 0)
  const fail = (cause: unknown): void =>
    setProblem(
      cause instanceof Refused
        ? cause
        : new Refused('away', 'The site is not responding. Your input is preserved; try again.'),
    )

  const drop = async (event: DragEvent): Promise<void> => {
    event.preventDefault()
    if (!event.dataTransfer) return
    // Disables submission until a large directory has been listed completely.
    setProgress('scanning files')
    const onProgress = throttle((files: number) => setProgress(`scanning ${plural(files, 'file')}`))
    await take(await fromDrop(event.dataTransfer.items, onProgress))
    setProgress('')
  }
  const take = async (added: Dropped): Promise<void> => {
    const found = saved.script === '' ? await scriptAmong(added) : undefined
    if (!found) return change({ dropped: joined(saved.dropped, added) })
    const { path, script } = found
    const files = added.files.filter((file) => file.path !== path)
    change({ script, fileName: path, dropped: joined(saved.dropped, { ...added, files }) })
  }
  const price = async (): Promise<void> => {
    setProgress('requesting quotes')
    try {
      const quoted = { of: saved, draft: draft! }
      const response = await quote(draft!.job!, sizeBytes)
      // Discards quotes for an outdated draft.
      if (isOf(quoted, saved)) setPrices(response)
      setProblem(undefined)
    } catch (cause) {
      fail(cause)
    }
    setProgress('')
  }
  const submit = async (): Promise<void> => {
    setProgress('submitting')
    try {
      const { job } = await submitJob(draft!.job!, {
        dropped: files,
        again: written.again,
        choice,
        onProgress: throttle((step, done, total) =>
          setProgress(`${step} ${formatBytes(done)} of ${formatBytes(total)}`),
        ),
        lost: () => setProgress('the site is not responding; retrying'),
      })
      saved = empty
      location.hash = linkTo(`jobs/${job}`)
    } catch (cause) {
      fail(cause)
      setProgress('')
    }
  }
  const isReady =
    isPresent && draft?.job !== undefined && !gone && missing.length === 0 && progress === ''
  const toLine = (line: number): void => markLine(area.current!, line)
  /** Sets or focuses the portable option that replaces a site-specific script line. */
  const applyOption = (option: string, value?: string): void => {
    if (value !== undefined) return change({ options: { ...written.options, [option]: value } })
    const field = document.querySelector<HTMLInputElement>(`.form [name="${option}"]`)!
    field.closest('details')?.setAttribute('open', '')
    field.focus()
  }
  return (
    <div
      class="submit"
      onDragOver={(event: Event) => event.preventDefault()}
      onDrop={(event) => void drop(event)}
    >
      <h1>Submit</h1>
      <TemplateList templates={templates} undo={undo} />
      <div class="halves">
        <section>
          <label class="script">
            <span>script</span>
            <textarea
              ref={area}
              spellcheck={false}
              rows={18}
              value={written.script}
              placeholder={hint}
              onInput={(event: Event) =>
                change({ script: (event.target as HTMLTextAreaElement).value })
              }
            />
          </label>
          <Files
            dropped={written.dropped}
            ahead={ahead}
            again={written.again}
            gone={gone}
            missing={missing}
            take={take}
            change={change}
          />
          {written.leftOut && (
            <p class="note">Not copied from the earlier job: {written.leftOut.join(', ')}.</p>
          )}
        </section>
        <section>
          <ParsedDraftView draft={draft} toLine={toLine} applyOption={applyOption} />
          <Options options={written.options} draft={draft} change={change} />
          {prices ? (
            <Plans
              response={prices}
              taken={choice?.plan.number}
              take={(plan: Choice['plan'] | undefined) =>
                setChoice(plan && { plan, madeEpochMs: prices.madeEpochMs })
              }
            />
          ) : (
            draft?.prices && <PriceEstimate prices={draft.prices} />
          )}
          {problem && <Refusal error={problem} />}
          <p class="choices">
            <button
              type="button"
              class="plain strong"
              disabled={!isReady}
              onClick={() => void submit()}
            >
              {submitLabel(draft?.prices, choice?.plan.atMost)}
            </button>
            <button type="button" class="plain" disabled={!isReady} onClick={() => void price()}>
              Exact prices
            </button>
            <span class="said" role="status">
              {progress}
            </span>
          </p>
          <MoreOptions
            options={written.options}
            args={written.args}
            draft={draft}
            change={change}
          />
          <p class="choices">
            <NameDialog
              label="save as a template"
              name={templates.present || written.options['name'] || written.fileName}
              isReady={written.script.trim() !== ''}
              onSave={(name: string) => {
                const { script, fileName, args, options } = written
                void templates.change({
                  name,
                  template: { script, fileName, args, options: optionList(options) },
                })
              }}
            />{' '}
            <CopyCommand
              isReady={written.script.trim() !== ''}
              command={() =>
                submitCommand({ written, dropped: written.dropped, draft, plan: choice?.plan })
              }
              leftOut={
                written.again
                  ? `, without the inputs of ${written.again.job.slice(0, 4)}: name ` +
                    'them with --in'
                  : ''
              }
            />
          </p>
        </section>
      </div>
    </div>
  )
}

const priceRefreshMs = 30_000

/** Has the daemon parse the draft. The last response stays visible until the next one arrives. */
function useDraft(written: Written): { draft?: DraftResponse; isPresent: boolean } {
  const [last, setLast] = useState<ParsedDraft>()
  const { script, fileName, args, options } = written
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
    void parseDraft(written, {
      signal: stop.signal,
      ask: (body) => apiRequest<DraftResponse>('v1/view/draft', { signal: stop.signal, body }),
      isAnswer: isDefiniteError,
    }).then((response) => {
      if (response) setLast(response)
    })
    return () => stop.abort()
  }, [script, fileName, args, options, refreshes])
  return { ...(last && { draft: last.draft }), isPresent: isOf(last, written) }
}

/** Converts options to field values, with repeated options on separate lines. */
function typedOf(options: Template['options']): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...Map.groupBy(options, ({ name }) => name)].map(([name, all]) => [
      name,
      all.map(({ value }) => value).join('\n'),
    ]),
  )
}

/** Prefills the form from an earlier job, or from some of its tasks. */
function useResubmit(
  query: PageRoute['query'],
  change: (part: Partial<Written>) => void,
  fail: (error: Refused) => void,
): void {
  const param = (name: string): string => query.get(name) ?? ''
  const [job, tasks] = [param('again'), param('tasks')]
  const sizes = Object.fromEntries(
    ['cores', 'memory', 'gpus', 'walltime'].flatMap((name) =>
      param(name) ? [[name, param(name)]] : [],
    ),
  )
  useEffect(() => {
    if (job === '') return
    apiRequest<AgainResponse>(`v1/view/jobs/${job}/again`).then(
      (response) => {
        const { script, args, options, inputs, inputsGone, leftOut } = response
        saved = empty
        change({
          script,
          args,
          options: { ...typedOf(options), ...(tasks && { array: tasks }), ...sizes },
          ...(inputs && { again: { ...inputs, job } }),
          ...(inputsGone && { gone: { ...inputsGone, job } }),
          ...(leftOut && { leftOut }),
        })
      },
      (cause: unknown) => {
        if (cause instanceof Refused) fail(cause)
      },
    )
  }, [job, tasks, JSON.stringify(sizes)])
}

/** Returns the script among the dropped top-level files, if there is exactly one. */
async function scriptAmong({
  files,
}: Dropped): Promise<{ readonly path: string; readonly script: string } | undefined> {
  const near = files.filter(({ path, bytes }) => !path.includes('/') && bytes <= scriptBytesMax)
  if (near.length > candidatesMax) return undefined
  const read = await Promise.all(
    near.map(async ({ path, open }) => ({
      path,
      script: await open().then(scriptIn, () => undefined),
    })),
  )
  const [first, ...more] = read.flatMap(({ path, script }) =>
    script === undefined ? [] : [{ path, script }],
  )
  return more.length === 0 ? first : undefined
}

/** Returns the text of a file if it looks like a script. */
async function scriptIn(file: Blob): Promise<string | undefined> {
  if (file.size === 0 || file.size > scriptBytesMax) return undefined
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(await file.arrayBuffer())
    return /^#!|^#(SBATCH|PBS|BSUB|GRID|\$) /m.test(text) ? text : undefined
  } catch {
    return undefined
  }
}

function markLine(area: HTMLTextAreaElement, line: number): void {
  const before =
    area.value
      .split('\n')
      .slice(0, line - 1)
      .join('\n').length + (line > 1 ? 1 : 0)
  const end = area.value.indexOf('\n', before)
  area.focus()
  area.setSelectionRange(before, end < 0 ? area.value.length : end)
}
