// Hands jobs in: a script, the files that go along, and options as on the command line. What the
// site understands is shown while one writes, and nothing is sent before one says so.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import type { AgainResponse, DraftResponse, Template } from '../../../http/api/drafts.ts'
import type { QuoteResponse } from '../../../http/api/quotes.ts'
import { Refusal } from '../shared/components.tsx'
import { plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo, type Place } from '../shared/route.ts'
import { ask, Refused } from '../shared/session.ts'
import { submitCommand } from './as-command.ts'
import { CopyCommand } from './copy-command.tsx'
import { isEmpty, joined, nothingDropped, placed, type Dropped } from './dropped.ts'
import { fromDrop } from './from-drop.ts'
import { Understood } from './parsed-draft-view.tsx'
import { isOf, saidOf, understood, type DraftText, type Understanding } from './parsed-draft.ts'
import { Plans } from './plans.tsx'
import { LikelyPrices } from './price-estimate.tsx'
import { Files, type Gone } from './submit-files.tsx'
import { handIn, isAnswer, quote, type Choice } from './submit-job.ts'
import { MoreOptions, Options } from './submit-options.tsx'
import { submitLabel } from './submit-text.ts'
import { NameDialog, TemplateList, useTemplates } from './templates.tsx'
import { seldom } from './throttle.ts'
import { useAhead } from './use-upload-check.ts'

interface Written extends DraftText {
  readonly dropped: Dropped
  readonly again?: (AgainResponse['inputs'] & { readonly job: string }) | undefined
  /** Inputs of an earlier job that the site has no longer. */
  readonly gone?: Gone | undefined
  /** What is not taken over from it. */
  readonly leftOut?: readonly string[] | undefined
}

const empty: Written = {
  script: '',
  fileName: 'script',
  args: '',
  options: {},
  dropped: nothingDropped,
}
/** What a job has from an earlier one. */
const notAgain = { again: undefined, gone: undefined, leftOut: undefined }
/** Whoever looks at another page finds it again. */
let kept = empty
const hint = '#!/bin/sh\n\nWrite or paste a script,\nor drop its file.'
const scriptBytesMax = 1024 * 1024
const lookedAtMax = 20

export function Submit({ place: { query } }: { place: Place }): Shown {
  const [written, setWritten] = useState(kept)
  const [problem, setProblem] = useState<Refused>()
  const [progress, setProgress] = useState('')
  const [prices, setPrices] = useState<QuoteResponse>()
  const [choice, setChoice] = useState<Choice>()
  const area = useRef<HTMLTextAreaElement>(null)
  const change = (part: Partial<Written>): void => {
    kept = { ...kept, ...part }
    setWritten(kept)
    if (!('dropped' in part)) forgetPrices()
  }
  const forgetPrices = (): void => {
    setPrices(undefined)
    setChoice(undefined)
  }
  const [before, setBefore] = useState<Written>()
  const begin = ({ options, ...template }: Template): void => {
    setBefore(kept.script.trim() === '' ? undefined : kept)
    change({ ...notAgain, ...template, options: typedOf(options) })
  }
  const templates = useTemplates(begin)
  const undo =
    before &&
    ((): void => {
      setBefore(undefined)
      change({ ...notAgain, ...before })
    })
  useAgain(query, change, setProblem)
  const { draft, isPresent } = useDraft(written)
  // There may be a hundred thousand, and a key is pressed every now and then.
  const files = useMemo(
    () => placed(written.dropped, draft?.inputs ?? []),
    [written.dropped, draft?.inputs],
  )
  const ahead = useAhead(written.dropped, (dropped) => change({ dropped }))
  const missing = written.again ? [] : files.missing
  const gone = isEmpty(written.dropped) ? written.gone : undefined
  const sizeBytes =
    files.files.reduce((sum, { bytes }) => sum + bytes, 0) + (written.again?.sizeBytes ?? 0)
  const fail = (cause: unknown): void =>
    setProblem(
      cause instanceof Refused
        ? cause
        : new Refused('away', 'The site does not answer. What is written here stays; try again.'),
    )

  const drop = async (event: DragEvent): Promise<void> => {
    event.preventDefault()
    if (!event.dataTransfer) return
    // Nothing is handed in before all of a large folder is known.
    setProgress('looking at the files')
    const tell = seldom((files: number) => setProgress(`looking at ${plural(files, 'file')}`))
    await take(await fromDrop(event.dataTransfer.items, tell))
    setProgress('')
  }
  const take = async (came: Dropped): Promise<void> => {
    const found = kept.script === '' ? await scriptAmong(came) : undefined
    if (!found) return change({ dropped: joined(kept.dropped, came) })
    const { path, script } = found
    const files = came.files.filter((file) => file.path !== path)
    change({ script, fileName: path, dropped: joined(kept.dropped, { ...came, files }) })
  }
  const price = async (): Promise<void> => {
    setProgress('asking the sites')
    try {
      const asked = { of: kept, draft: draft! }
      const answer = await quote(draft!.job!, sizeBytes)
      // A plan for what was written before is none for what is written now.
      if (isOf(asked, kept)) setPrices(answer)
      setProblem(undefined)
    } catch (cause) {
      fail(cause)
    }
    setProgress('')
  }
  const submit = async (): Promise<void> => {
    setProgress('handing in')
    try {
      const { job } = await handIn(draft!.job!, {
        dropped: files,
        again: written.again,
        choice,
        tell: seldom((step, done, total) =>
          setProgress(`${step} ${formatBytes(done)} of ${formatBytes(total)}`),
        ),
        lost: () => setProgress('the site does not answer; this goes on by itself'),
      })
      kept = empty
      location.hash = linkTo(`jobs/${job}`)
    } catch (cause) {
      fail(cause)
      setProgress('')
    }
  }
  const isReady =
    isPresent && draft?.job !== undefined && !gone && missing.length === 0 && progress === ''
  const toLine = (line: number): void => markLine(area.current!, line)
  /** Goes to the field that says for all sites what a line says for one. */
  const answer = (option: string, value?: string): void => {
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
            <p class="note">Not taken over from the earlier job: {written.leftOut.join(', ')}.</p>
          )}
        </section>
        <section>
          <Understood draft={draft} toLine={toLine} answer={answer} />
          <Options options={written.options} draft={draft} change={change} />
          {prices ? (
            <Plans
              answer={prices}
              taken={choice?.plan.number}
              take={(plan: Choice['plan'] | undefined) =>
                setChoice(plan && { plan, madeEpochMs: prices.madeEpochMs })
              }
            />
          ) : (
            draft?.prices && <LikelyPrices prices={draft.prices} />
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
              give={(name: string) => {
                const { script, fileName, args, options } = written
                void templates.change({
                  name,
                  template: { script, fileName, args, options: saidOf(options) },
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

const priceEachMs = 30_000

/** What the site understands of it. The last answer stays in sight until the next one is there. */
function useDraft(written: Written): { draft?: DraftResponse; isPresent: boolean } {
  const [last, setLast] = useState<Understanding>()
  const { script, fileName, args, options } = written
  const [asked, setAsked] = useState(0)
  // Prices change while nobody types.
  useEffect(() => {
    const timer = setInterval(() => {
      if (document.visibilityState === 'visible') setAsked((before) => before + 1)
    }, priceEachMs)
    return () => clearInterval(timer)
  }, [])
  useEffect(() => {
    if (script.trim() === '') return setLast(undefined)
    const stop = new AbortController()
    void understood(written, {
      signal: stop.signal,
      ask: (body) => ask<DraftResponse>('v1/view/draft', { signal: stop.signal, body }),
      isAnswer,
    }).then((answer) => {
      if (answer) setLast(answer)
    })
    return () => stop.abort()
  }, [script, fileName, args, options, asked])
  return { ...(last && { draft: last.draft }), isPresent: isOf(last, written) }
}

/** As the fields have them: several of a name a line each. */
function typedOf(options: Template['options']): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...Map.groupBy(options, ({ name }) => name)].map(([name, all]) => [
      name,
      all.map(({ value }) => value).join('\n'),
    ]),
  )
}

/** Fills the page with what an earlier job was, or some tasks of it. */
function useAgain(
  query: Place['query'],
  change: (part: Partial<Written>) => void,
  fail: (error: Refused) => void,
): void {
  const asked = (name: string): string => query.get(name) ?? ''
  const [job, tasks] = [asked('again'), asked('tasks')]
  const sizes = Object.fromEntries(
    ['cores', 'memory', 'gpus', 'walltime'].flatMap((name) =>
      asked(name) ? [[name, asked(name)]] : [],
    ),
  )
  useEffect(() => {
    if (job === '') return
    ask<AgainResponse>(`v1/view/jobs/${job}/again`).then(
      (answer) => {
        const { script, args, options, inputs, inputsGone, leftOut } = answer
        kept = empty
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

/** The one script that was dropped beside folders and other files. */
async function scriptAmong({
  files,
}: Dropped): Promise<{ readonly path: string; readonly script: string } | undefined> {
  const near = files.filter(({ path, bytes }) => !path.includes('/') && bytes <= scriptBytesMax)
  if (near.length > lookedAtMax) return undefined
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

/** The text of a file that looks like a script. */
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
