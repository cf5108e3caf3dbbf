// The Submit page: a script, input files and the options of the command line. The parsed request is
// shown while the user types, and no job or file is sent until the user submits.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { Refusal } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { linkTo, type PageRoute } from '../shared/route.ts'
import { currentSession, Refused } from '../shared/session.ts'
import { Progress } from '../shared/status.tsx'
import { submitCommand } from './as-command.ts'
import { blockerOf } from './blocker.ts'
import { CopyCommand } from './copy-command.tsx'
import { joined, placed, type Dropped } from './dropped.ts'
import { emptyForm, loadForm, saveForm, type Form } from './form-state.ts'
import { fromDrop } from './from-drop.ts'
import { ObstacleAdvice } from './obstacle-advice.tsx'
import { ParsedDraftView } from './parsed-draft-view.tsx'
import { isOf, optionList } from './parsed-draft.ts'
import { Plans } from './plans.tsx'
import { PriceEstimate } from './price-estimate.tsx'
import { RemoteData } from './remote-data.tsx'
import { markLine, ScriptChoice, ScriptEditor } from './script-editor.tsx'
import { chooseScript, interpreterCalled, runnableFiles, sameScript } from './script-file.ts'
import { Files } from './submit-files.tsx'
import { quotesFor, submitJob, type Choice, type Quotes } from './submit-job.ts'
import { fieldLabel, MoreOptions, Options } from './submit-options.tsx'
import { submitLabel } from './submit-text.ts'
import { NameDialog, TemplateList, useTemplates } from './templates.tsx'
import { throttle } from './throttle.ts'
import { typedOf, useDefaults, useDraft, useResubmit } from './use-draft.ts'
import { useUploadCheck } from './use-upload-check.ts'

/** What the page is busy with. `share` is from 0 to 1. */
interface Activity {
  readonly text: string
  readonly share?: number
}

/** Reports a change that the page has made to the form, with a way to undo it. */
interface Undoable {
  readonly notes: readonly string[]
  readonly label: string
  readonly before: Form | undefined
}

/** The current form, which callbacks read and which survives visits to other pages. */
let saved = emptyForm
let savedFor: string | undefined

function currentForm(): Form {
  const user = currentSession()?.user ?? ''
  if (savedFor !== user) [saved, savedFor] = [loadForm(sessionStorage, user), user]
  return saved
}

export function Submit({ place: { query } }: { place: PageRoute }): Rendered {
  const [form, setForm] = useState(currentForm)
  const [problem, setProblem] = useState<Refused>()
  const [activity, setActivity] = useState<Activity>()
  const [quotes, setQuotes] = useState<Quotes>()
  const [choice, setChoice] = useState<Choice>()
  const [undoable, setUndoable] = useState<Undoable>()
  const area = useRef<HTMLTextAreaElement>(null)
  const replace = (next: Form): void => {
    if (!isOf({ of: saved }, next)) {
      setQuotes(undefined)
      setChoice(undefined)
    }
    saved = next
    saveForm(sessionStorage, savedFor!, next)
    setForm(next)
  }
  const change = (part: Partial<Form>): void => replace({ ...saved, ...part })
  const fail = (cause: unknown): void =>
    setProblem(
      cause instanceof Refused
        ? cause
        : new Refused('away', 'The site is not responding. Your input is preserved; try again.'),
    )
  const templates = useTemplates(({ script, fileName, args, options }, template) => {
    const before = saved.script.trim() === '' ? undefined : saved
    setUndoable({ notes: [], label: 'Restore previous input', before })
    const { dropped } = saved
    replace({ script, fileName, args, options: typedOf(options), dropped, template })
  })
  useResubmit(query, replace, fail)
  const { draft, isPresent, isOffline } = useDraft(form)
  const defaults = useDefaults()
  // Memoized, because there may be 100,000 files and every keystroke renders the page.
  const files = useMemo(
    () => placed(form.dropped, draft?.inputs ?? []),
    [form.dropped, draft?.inputs],
  )
  const ahead = useUploadCheck(form.dropped, (dropped) => change({ dropped }))
  const runnable = useRunnableFiles(form)
  const missing = form.again ? [] : files.missing
  const sizeBytes =
    files.files.reduce((sum, { bytes }) => sum + bytes, 0) + (form.again?.sizeBytes ?? 0)

  /** Runs a step during which the job cannot be submitted. */
  const busy = async (text: string, work: () => Promise<void>): Promise<void> => {
    setActivity({ text })
    setProblem(undefined)
    await work().catch(fail)
    setActivity(undefined)
  }
  const drop = async (event: DragEvent): Promise<void> => {
    const { items, types = [] as readonly string[] } = event.dataTransfer ?? {}
    if (!items || !types.includes('Files')) return
    event.preventDefault()
    if (activity) return
    const onProgress = throttle((count: number) =>
      setActivity({ text: `Scanning ${plural(count, 'file')}…` }),
    )
    await busy('Scanning files…', async () => take(await fromDrop(items, onProgress)))
  }
  const take = async (added: Dropped): Promise<void> => {
    const before = saved
    // A resubmitted job has no file name, but is usually named after its file.
    const name =
      before.fileName === emptyForm.fileName ? (before.options['name'] ?? '') : before.fileName
    const same =
      before.script.trim() === '' ? undefined : await sameScript(added, { ...before, name })
    const isNewer = same?.isInEditor && !before.lost && same.script !== before.script
    const dropped = joined(saved.dropped, same?.dropped ?? added)
    change({ dropped, lost: undefined, ...(isNewer && { script: same.script }) })
    setUndoable(
      isNewer
        ? {
            notes: ['The script was replaced.'],
            label: 'Restore the previous script and files',
            before,
          }
        : undefined,
    )
    if (saved.script.trim() !== '') return
    const [only, ...others] = await runnableFiles(saved.dropped)
    if (only !== undefined && others.length === 0) await run(only)
  }
  const run = async (path: string): Promise<void> => {
    const before = saved
    const chosen = await chooseScript(before.dropped, path)
    if (!chosen) {
      const message = `${plain(path)} is not a text file in UTF-8. Save it as UTF-8 and add it again.`
      return setProblem(new Refused('malformed', message))
    }
    const { script, fileName, dropped, notes } = chosen
    change({ script, fileName, dropped, template: undefined })
    setProblem(undefined)
    setUndoable({ notes, label: 'Choose another script', before })
  }
  const price = async (): Promise<void> => {
    const of = saved
    const response = await quotesFor(draft!, sizeBytes)
    // Discards quotes for an outdated draft.
    if (isOf({ of }, saved)) setQuotes(response)
  }
  const submit = async (): Promise<void> => {
    const { job } = await submitJob(draft!.job!, {
      dropped: files,
      form,
      choice,
      onProgress: throttle((step, done, total) =>
        setActivity({
          text: `${step === 'reading' ? 'Reading' : 'Uploading'} ${formatBytes(done)} of ${formatBytes(total)}`,
          share: done / Math.max(1, total),
        }),
      ),
      lost: () => setActivity({ text: 'The site is not responding; retrying.' }),
    })
    saved = emptyForm
    saveForm(sessionStorage, savedFor!, saved)
    location.hash = linkTo(`jobs/${job}`)
  }
  const isAsking = runnable.length > 0
  const status = { form, draft: isPresent ? draft : undefined, isOffline, isAsking, missing }
  const blocker = activity?.text ?? blockerOf(status, fieldLabel)
  const hasScript = form.script.trim() !== ''
  const needed = draft?.job && !draft.data?.image ? interpreterCalled(form.script) : undefined
  const isInterruptible = draft?.job?.wishes['interruptible'] === 1
  /** Sets an option, or focuses its field. */
  const applyOption = (option: string, value?: string): void => {
    if (value !== undefined) return change({ options: { ...saved.options, [option]: value } })
    const field = document.querySelector<HTMLElement>(`[name="${option}"], [name="ask ${option}"]`)
    field?.closest('details')?.setAttribute('open', '')
    field?.focus()
  }
  const startOver = (): void => {
    setUndoable({ notes: [], label: 'Restore previous input', before: saved })
    replace(emptyForm)
  }

  const work = (
    <Card key="work" title="Script and input files">
      <Files form={form} ahead={ahead} missing={missing} take={take} change={change} />
      {isAsking && <ScriptChoice paths={runnable} choose={(path) => void run(path)} />}
      {undoable?.before && (
        <p class="note" role="status">
          {plain(undoable.notes.join(' '))}{' '}
          <button
            type="button"
            class="link"
            onClick={() => {
              replace(undoable.before!)
              setUndoable(undefined)
            }}
          >
            {undoable.label}
          </button>
        </p>
      )}
      <ScriptEditor
        script={form.script}
        template={form.template}
        area={area}
        set={(script) => change({ script })}
      />
      {form.leftOut && (
        <p class="note">Not copied from the earlier job: {form.leftOut.join(', ')}.</p>
      )}
    </Card>
  )
  const settings = (
    <Card
      key="settings"
      title={form.template === undefined ? 'Resources' : `Template ${plain(form.template)}`}
    >
      <Options
        platform={form.platform}
        defaults={defaults}
        options={form.options}
        draft={draft}
        change={change}
      />
      <MoreOptions
        defaults={defaults}
        options={form.options}
        args={form.args}
        draft={draft}
        change={change}
      />
    </Card>
  )
  const remote = (
    <Card key="remote" title="Software and remote data">
      <RemoteData options={form.options} draft={draft} change={change} />
    </Card>
  )
  const review = (
    <Card key="review" title="Review and submit">
      <ParsedDraftView
        draft={draft}
        toLine={(line) => markLine(area.current!, line)}
        applyOption={applyOption}
      />
      {draft?.prices?.obstacle && (
        <ObstacleAdvice obstacle={draft.prices.obstacle} applyOption={applyOption} />
      )}
      {needed !== undefined && !form.platform?.programs?.includes(needed) && (
        <p class="note">
          The job fails at a site that does not have {needed}. To be sure,{' '}
          <button type="button" class="link" onClick={() => applyOption('image')}>
            set a container image
          </button>
          .
        </p>
      )}
      {problem && <Refusal error={problem} />}
      <div class="row submit-actions">
        <Button
          kind="primary"
          disabled={blocker !== undefined}
          aria-describedby="submit-status"
          onClick={() => void busy('Submitting…', submit)}
        >
          {submitLabel(draft?.prices, choice?.plan.atMost)}
        </Button>
        <Button
          disabled={blocker !== undefined}
          onClick={() => void busy('Requesting quotes…', price)}
        >
          Exact prices
        </Button>
        {activity?.share !== undefined && (
          <Progress label="Upload" value={activity.share} max={1} />
        )}
        <span id="submit-status" class="note" role="status">
          {blocker}
        </span>
      </div>
      {quotes ? (
        <Plans
          {...quotes}
          isInterruptible={isInterruptible}
          taken={choice?.plan.number}
          take={(plan) => setChoice(plan && { plan, madeEpochMs: quotes.response.madeEpochMs })}
        />
      ) : (
        draft?.prices && <PriceEstimate prices={draft.prices} isInterruptible={isInterruptible} />
      )}
      <p class="note">
        Costs are in credits (cr), the unit in which the sites account for computing time. The
        maximum assumes that every task uses its full walltime.
      </p>
      <div class="row submit-extras">
        <NameDialog
          label="Save as a template"
          name={templates.present || form.options['name'] || form.fileName}
          isReady={hasScript}
          onSave={(name: string) => {
            const { script, fileName, args, options } = form
            const template = { script, fileName, args, options: optionList(options) }
            void templates.change({ name, template })
          }}
        />
        <button type="button" class="link" disabled={form === emptyForm} onClick={startOver}>
          Clear form
        </button>
        <CopyCommand
          isReady={hasScript}
          command={() =>
            submitCommand({ written: form, dropped: form.dropped, draft, plan: choice?.plan })
          }
          leftOut={
            form.again
              ? `, without the inputs of ${form.again.job.slice(0, 4)}: name them with --in`
              : ''
          }
        />
      </div>
    </Card>
  )
  return (
    <div
      class="submit"
      onDragOver={(event) => event.preventDefault()}
      onDrop={(event) => void drop(event)}
    >
      <PageHeader
        title={form.rerunOf ? `Resubmit job ${form.rerunOf.slice(0, 4)}` : 'Submit job'}
        subtitle={
          form.rerunOf
            ? 'This creates a new job. The earlier job keeps its results.'
            : 'Run a script at this site or another one. The files that it writes come back as results.'
        }
      />
      <TemplateList templates={templates} />
      <div class="grid">
        <div>{form.template === undefined ? [work, remote] : [settings, remote]}</div>
        <div>{form.template === undefined ? [settings, review] : [work, review]}</div>
      </div>
    </div>
  )
}

/** Returns the dropped files that can be run, as long as the form has no script. */
function useRunnableFiles({ script, dropped }: Form): readonly string[] {
  const [found, setFound] = useState<{ of: Dropped; paths: readonly string[] }>()
  const isWanted = script.trim() === ''
  useEffect(() => {
    if (!isWanted) return undefined
    let isCurrent = true
    void runnableFiles(dropped).then((paths) => isCurrent && setFound({ of: dropped, paths }))
    return () => (isCurrent = false)
  }, [dropped, isWanted])
  return isWanted && found?.of === dropped ? found.paths : []
}
