// The header of a job's page: its name, state and reason, one primary action, Cancel, and a menu
// with the other actions.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { jobLabel, rerunText, shownState } from '../../../../protocol/api/shown-state.ts'
import {
  freeSiteText,
  queuedSiteTexts,
  shortageText,
  startText,
} from '../../../../protocol/api/text/start-text.ts'
import { ReadOut } from '../shared/components.tsx'
import { ActionMenu, Button, LinkButton, type MenuItem } from '../shared/controls.tsx'
import { age, clockText, jobName, noteText, plain } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { PageHeader } from '../shared/layout.tsx'
import { linkTo } from '../shared/route.ts'
import { actionsFor } from './available-actions.ts'
import { useJobActions } from './job-actions.tsx'
import { JobBadge, KindBadge } from './job-badge.tsx'
import { reasonText } from './job-state.ts'
import { useEndNotification } from './notify-on-end.ts'
import { resubmitOffers } from './resubmit-offers.ts'
import { resubmit } from './resubmit.ts'

/** @param tab the route segment of the current tab */
export function JobHeader({ job, tab }: { job: JobDetail; tab: string }): Rendered {
  const actions = useJobActions([job], { alterable: job })
  const notification = useEndNotification(job, actions.report)
  const verbs = actionsFor(job, job)
  const offers = resubmitOffers(job).map((offer) => ({
    label: offer.label,
    onSelect: () => resubmit(job, offer, (error) => actions.report({ error })),
  }))
  const alter = actions.itemOf('alter')
  const items: readonly MenuItem[] = [
    ...verbs.filter((verb) => verb !== 'cancel').map(actions.itemOf),
    ...(verbs.length > 0 ? [alter] : []),
    ...offers,
    ...(job.endedEpochMs === undefined ? [notification] : []),
  ]
  const unpause = verbs.find((verb) => verb === 'release' || verb === 'resume')
  const lacksBudget =
    verbs.length > 0 && job.wait?.obstacle?.reason === 'budget' && !job.wait.obstacle.isShared
  const needsResubmission =
    job.tasks.failed > 0 ||
    job.wait?.obstacle !== undefined ||
    (job.endedEpochMs !== undefined && job.state !== 'done')
  // The results tab has its own primary action.
  const kind = tab === 'results' ? 'secondary' : 'primary'
  const remedy = lacksBudget
    ? alter
    : needsResubmission && !job.isResubmitted
      ? offers[0]
      : undefined
  const primary = unpause ? items[verbs.indexOf(unpause)] : remedy
  const reason = reasonText(job)
  return (
    <div class="job">
      <PageHeader
        back={{ href: '#/jobs', label: 'Jobs' }}
        title={
          <>
            {jobName(job)} <span class="id">{jobLabel(job)}</span>
          </>
        }
        subtitle={`Submitted by ${plain(job.user)}, ${clockText(job.submittedEpochMs)} (${age(job.submittedEpochMs)} ago)`}
      >
        <ActionMenu items={items.filter((item) => item !== primary)} />
        {verbs.includes('cancel') && (
          <Button kind="danger" onClick={actions.itemOf('cancel').onSelect}>
            Cancel…
          </Button>
        )}
        {primary ? (
          <Button kind={kind} onClick={primary.onSelect}>
            {primary.label}
          </Button>
        ) : (
          nextView(job, tab)
        )}
      </PageHeader>
      <p class="sentence">
        <JobBadge job={job} /> <KindBadge job={job} /> {reason}
      </p>
      {job.start?.shortage && (
        <p class="start">
          <b>Reason:</b> {plain(shortageText(job.start.shortage))}
          {job.start.freeSite &&
            plain(
              `. ${freeSiteText(job.start.freeSite)}. To run there, resubmit it and cancel this one.`,
            )}
        </p>
      )}
      {job.start && (
        <p class="start">
          <b>Expected start:</b> {plain(startText(job.start, Date.now(), clockText))}
        </p>
      )}
      {queuedSiteTexts(job, Date.now(), clockText).map((text) => (
        <p class="start" key={text}>
          <b>Queued at</b> {plain(text)}
        </p>
      ))}
      {job.rerunOf !== undefined && (
        <p class="start">
          <b>Rerun of:</b>{' '}
          <a href={linkTo(`jobs/${job.rerunOf}`)}>job {job.rerunOfNumber ?? job.rerunOf}</a>, which
          keeps <a href={linkTo(`jobs/${job.rerunOf}/results`)}>its own results</a>
        </p>
      )}
      {job.reruns?.map((rerun) => (
        <p class="start" key={rerun.job}>
          <b>Rerun as:</b> <a href={linkTo(`jobs/${rerun.job}`)}>job {jobLabel(rerun)}</a>,{' '}
          {rerunText(rerun)}
        </p>
      ))}
      <ReadOut text={`${shownState(job)}: ${noteText(job)}`} />
      {actions.feedback}
    </div>
  )
}

/** Links to the view that a user most likely wants next, unless it is the current one. */
function nextView({ job, state, tasks, isSummary, isResubmitted }: JobDetail, tab: string): Inside {
  const [to, label] =
    state === 'done' || (isResubmitted && tasks.done > 0)
      ? ['results', 'View results']
      : tasks.running > 0
        ? ['log', 'View log']
        : ['', '']
  return (
    to !== '' &&
    !isSummary &&
    tab !== to &&
    tab !== 'results' && (
      <LinkButton kind="primary" href={linkTo(`jobs/${job}/${to}`)}>
        {label}
      </LinkButton>
    )
  )
}
