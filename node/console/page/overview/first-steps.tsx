// The steps from a script to its results, for new users and for the Help page.

import type { Rendered } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'

export function FirstSteps(): Rendered {
  return (
    <ol class="first-steps">
      <li>
        <strong>Add your script and data</strong>
        Open <a href={linkTo('submit')}>the job form</a> and drop your files or a whole folder on
        it. R, Python and shell scripts work, including those written for Slurm.
      </li>
      <li>
        <strong>Say what it needs, and submit</strong>
        Enter the cores, the memory and the walltime, which is the longest that the job may run.
        gridnode finds a site and copies your files there.
      </li>
      <li>
        <strong>Download the results</strong>
        The job keeps running if you close the browser. When it is done, open it and select Results.
      </li>
    </ol>
  )
}
