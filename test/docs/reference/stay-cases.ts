// Describes the reasons to stay that are no rows of protocol/handling/stay-rows.ts: the planner's
// obstacles, and those that the agent and the daemon find. `npm run docs` fails for a code without a case.

import { scopes } from '../../../protocol/handling/stay-rows.ts'
import type { StayCode } from '../../../protocol/rules/jobs/stay-reasons.ts'

/** Markdown, with links relative to docs/reference/. `jobs` defaults to all. */
export type StayCase = readonly [code: StayCode, reason: string, remedy: string, jobs?: string]

const ask = 'ask your administrator'
const none = 'leave it at home'
const { scheduled, queue, overflow, returning, in_place: inPlace } = scopes

export const fileCases: readonly StayCase[] = [
  ['no_export', 'it uses a path that [must not leave the site](../admin/software.md#users-software-and-files), such as patient data', ask],
  ['unsent_file', 'it needs a [credential](jobs/software.md#private-files), or a file that `.gridnodeignore` excludes', 'name the file with `--share`'],
  ['unsent_file', "it needs another user's file that is not world-readable", 'add `--share PATH,readonly`'],
  ['unsent_file', 'it reads your `.bashrc`, which has a secret', 'move the secret, or add `--share ~/.bashrc`'],
  ['unsent_file', 'its files cannot all be determined, as with a path that starts with `~NAME`', 'write the full path', 'not checked, or unable to run in place'],
  ['unsent_file', 'it installs packages into an environment; `pip install` without `--upgrade` does not count if the environment has them', 'install them before you submit'],
  ['unsent_file', 'its conda environment or venv is not found, or its name is known only at run time', 'name the environment in the script'],
  ['too_large', 'the files that it names exceed [the limits](jobs/software.md#what-cannot-be-sent)', 'send large inputs with `--share PATH,readonly`'],
  ['too_large', 'its directory is too large to send whole', 'list its inputs with `#GRID --in`', inPlace],
  ['software_of_users', "it uses another user's environment, or software in a project's directory", 'add `--share PATH,readonly`, if its license allows copies'],
  ['software_not_exported', 'it uses software of the site that is neither exported nor loaded as a module; a conda base and the interpreter of a venv can be sent', `load its module, or ${ask}`],
  ['software_not_exported', 'it loads a [module](jobs/software.md#modules) that is not exported, and that no other site has', ask],
  ['software_not_exported', 'it runs a program of a default module that is not sent, and does not get your variables, as with `--export=NONE`', 'load that module in the script'],
  ['software_licensed', 'it uses a licensed module', ask],
  ['software_restricted', 'it uses a module that is restricted to a group', none],
  ['software_untrusted', 'it needs a modulefile that [ordinary users can change](../admin/software.md#name-who-maintains-your-modules)', "submit it with gridnode's sbatch", overflow],
  ['software_unpacked', 'its modules have more than 128 directories, are too large, or may contain credentials', `load fewer modules, or ${ask}`],
  ['modules_unknown', "a module's name depends on a command's output or on your `~/.modulerc`, or only your start-up files load it", 'load it in the script, with its version'],
  ['modules_unknown', 'its modules are not sent, and gridnode [cannot insert their versions](jobs/software.md#modules-that-are-not-sent)', 'load them in the script, with their versions'],
  ['site_mpi', "it uses the site's MPI on several nodes, and no other site shares that software", 'use an MPI in your own environment'],
  ['site_addition', 'it uses a variable or directory that [a prolog or plugin](jobs/software.md#prologs-and-plugins) may add', 'set or create it in the script'],
  ['node_name', 'it [selects nodes](jobs/scripts.md) in a way that gridnode cannot translate, as with `--nodelist`, `--tmp` or an unknown `--constraint`', `remove that option, or ${ask}`],
  ['job_option', 'it has directives of an unsupported scheduler, such as `#COBALT`, and no `#GRID` line', 'state its resources in `#GRID` lines'],
  ['coordination', 'it submits jobs, itself or through a workflow manager such as Nextflow or Snakemake', `${none}; the jobs that it submits can leave`],
  ['coordination', 'its script uses `flock` in one of its directories', none, returning],
  ['coordination', 'it is an array that runs one task at a time', "raise the array's limit, or add `--sites anywhere`", inPlace],
]

export const waitingCases: readonly StayCase[] = [
  ['missed_file', 'a run of its script has [missed a file](jobs/software.md#missed-files) in the last week', 'add that file with `#GRID --share`', returning],
  ['missed_software', 'a run of its script has missed software of the site in the last week', `load its module or name its path, or ${ask}`, returning],
  ['failed_elsewhere', 'it has [failed at another site](jobs/home.md#leaving-a-full-cluster), or a run of its script was [invalid](jobs/results.md#invalid-runs) in the last week', 'correct the cause; any edit of the script lets later jobs leave', returning],
  ['changing_files', 'its files keep changing, or have changed after a part of its array has left', 'give it a directory of its own', scheduled],
  ['slow_transfer', 'Slurm expects to start it before its files would arrive', 'send fewer files', scheduled],
  ['job_option', "you have changed it with gridnode's `scontrol update` or `qalter`, or changed its resources in the scheduler while it had siblings", 'submit it again', queue],
  ['job_option', 'its pending tasks have different requests', 'submit them as separate jobs', queue],
  ['job_option', 'it has several nodes, and the scheduler has raised its cores', 'request those cores in the script', queue],
  ['job_option', 'it is an array with a limit such as `%4` in Grid Engine or Torque', 'remove the limit', queue],
  ['job_option', 'it has `--max-sites`, or its policy is `cheapest` and your site charges nothing', 'submit it without that option', queue],
  ['coordination', 'it has a dependent job that [gridnode cannot manage](../../node/scheduler/native/README.md#dependents) in PBS, Torque or LSF', none, queue],
  ['submit_filter', 'the scheduler does not let you modify or hold it', ask],
  ['overflow_off', 'it does not name the overflow partition, and automatic overflow is off for you', 'add that partition, or run `gridnode overflow on`', overflow],
  ['job_option', 'it does not name the overflow partition, and has `--exclusive`, `--no-requeue` or, at some sites, `--constraint`', 'add that partition', overflow],
  ['job_option', 'it is interactive', 'submit a script', overflow],
  ['overflow_denied', 'you may not use the overflow partition', ask, overflow],
  ['overflow_closed', 'overflow is paused or not ready', ask, overflow],
  ['user_limit', 'it waits at a limit of your account or QOS, which also counts forwarded jobs', ask, overflow],
]

export const siteCases: readonly StayCase[] = [
  ['size', 'no other site allows its nodes, cores or memory', 'request less'],
  ['time_limit', 'it requests more time than other sites allow, and [cannot leave with less](jobs/home.md#time-limits)', 'request less'],
  ['gpu', 'no other site has its number or model of GPUs', 'request fewer, or no particular model'],
  ['cpu', 'no other site has the architecture or instruction sets that it requests, or that its software needs', 'compile it for other processors'],
  ['system', 'no other site has the Linux distribution, C library or system programs that it needs', `${ask} to publish the system`],
  ['cvmfs', 'no other site has its CVMFS repository', ask],
  ['host_ability', 'the other sites are too old for it, or lack a feature that it needs, such as siblings or the check for missed files', `name a site with \`--sites\`, or ${ask}`],
  ['no_host', 'every other site refuses it, or does not meet its `--sites` or `--require`', '`gridnode why JOB` has the reason of each site'],
  ['export_rule', "your site's export rules exclude the other sites", ask],
  ['unapproved', 'your site has not approved the site that could run it', ask],
  ['credit', 'your site lacks credit at the other sites', ask],
  ['allowance', 'your allocation is too small', `request less time, or ${ask}`],
  ['budget', 'its budget is too small', 'raise `--budget`'],
]
