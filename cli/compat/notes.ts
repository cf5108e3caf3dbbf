// Contains the last part of `gridnode help compat`, which describes how these batch commands differ
// from those of a real scheduler.

export const compatSummary = [
  "'seff JOBID' prints the CPU and memory efficiency of a job or an array task, also while it runs.",
  'A site that runs your job can read every file that is sent. List the files to omit in ' +
    '.gridnodeignore, in gitignore(5) format. If you and the task both change a file, ' +
    "your version is never lost; see 'gridnode help results'.",
  "GRIDNODE_BATCH_OPTIONS sets submit options for all jobs, such as '--budget=50'. Interactive " +
    "jobs and queries about the cluster go to your site's own scheduler. docs/user/workflows.md has recipes for workflow managers.",
].join('\n\n')

export const compatNotes = [
  "Jobs in place. At your own site, a job normally runs in its real directories; see 'gridnode " +
    "help home'. The notes on files and variables below apply to a job that does not.",
  "Job ids. A job that enters your site's scheduler directly has that scheduler's id. The site " +
    'numbers other jobs from 100000001, above those ids and ' +
    'below 2^31. Each array task has a number of its own, which is SLURM_JOB_ID, JobIDRaw and %j. ' +
    'A finished job can be queried as long as the site retains its record. ' +
    'GRIDNODE_SHORT_IDS no longer has an effect.',
  'Working directory. A host gets the files of the submission directory that the job names or opens, and tasks see it under ' +
    'the same path; this requires bubblewrap or Apptainer at the host. The directory is rescanned one or two seconds ' +
    'after submission, and the job starts with its contents at that time. If that fails, it ' +
    'keeps its original files, and the next query reports the reason. When a task finishes, ' +
    'the files it changed, added or deleted are synchronized back, along with its output files. ' +
    'Your agent, a process started by the submission, performs the rescan and the copy-back ' +
    '(disable it with GRIDNODE_BATCH_HELPER=off); squeue, sacct, qstat and bjobs also copy files ' +
    'back. Until then, the job is shown as running or completing. At most ' +
    "the site's staging.share_max (4 GiB or more; override it with GRIDNODE_SHARE_BYTES) " +
    'and 100,000 files are sent; data that a site already has is not sent ' +
    'again. File times, modes (without setuid, setgid and sticky bits) and symbolic links are ' +
    'preserved. Results appear in the order in which the task wrote them, after its directories ' +
    'and links. Files that cannot be sent are reported ' +
    'on standard error. Top-level files named stdout or stderr are not sent.',
  'Software and other directories. The environments, programs and files that the script and its ' +
    'helper scripts use are sent too, and tasks see them at the same paths. ' +
    "'gridnode help software' explains what is left out, and how to add files.",
  'Earlier results. Files that match .gridnoderesults, which has the format of .gridnodeignore, ' +
    'are sent only if the job names them, and are always copied back. Of a directory that exceeds ' +
    'the limits, a job gets what it names, and can open 8 MiB of the smallest files.',
  'Images and remote data. sbatch --container-image (pyxis) and --container run the job in an ' +
    'image. All batch commands honor #GRID --image, --in URL, --in data:NAME, --each and --out-to. ' +
    'The directory of such a job is not rescanned. With --out-to, only the standard streams ' +
    'are copied back.',
  'Ignored files. A .gridnodeignore file lists the files that are not sent, in gitignore(5) ' +
    'format; such files in subdirectories also apply. A line that is probably a mistake (braces, ' +
    'quotes, a comment after the pattern, a leading ./) is rejected with a suggested fix. The ' +
    'patterns also apply to the jobs that are submitted from below its directory. ' +
    "A directory in GRIDNODE_SHARE that contains the job's is sent whole. A site that runs your job " +
    'can read and modify every file that is sent.',
  "Conflicts. 'gridnode help results' has the rules for conflicts, deletions and appends, and " +
    'explains how to restore the files that a job has deleted or replaced.',
  'Dependencies. A job that depends on other jobs (--dependency, -W depend, -hold_jid, -w) ' +
    'also sees their changes to the directory, wherever they ran, even before those are copied ' +
    'back. It sees all lines that they appended to a file. If two of them otherwise changed ' +
    'a file independently, it sees both versions.',
  'Environment. sbatch and bsub export your environment as usual, except for variables ' +
    'specific to this login or machine and names that look like secrets (*TOKEN*, *PASSWORD*, ' +
    '*_KEY* and similar). To export such a variable, list it explicitly. At another site, ' +
    'a checked job gets only Booleans, numbers, existing paths, and the variables that a file ' +
    'which it runs or reads mentions. If it needs another, it runs at your site, or fails.',
  'Defaults. GRIDNODE_BATCH_OPTIONS sets gridnode submit options for all jobs, for example ' +
    "'--walltime=24h --budget=50'; the script and the command line override them. If it includes " +
    "--require, scripts with cluster-specific options may run at any site. The site's " +
    'job-defaults file has the lowest precedence. SBATCH_ACCOUNT and similar variables override ' +
    'the script, and the command line overrides them. The script overrides sge_request files, ' +
    'LSB_DEFAULTQUEUE and LSB_DEFAULTPROJECT. PBS_DPREFIX sets the prefix of PBS directives. ' +
    'BSUB_QUIET, BSUB_QUIET2 and BSUB_STDERR control the messages of bsub.',
  'Command output. A submission prints only the documented line; -W, -sync y and -K wait for ' +
    'the job. Each site appears as a node, and a job without a queue is in the queue gridnode. ' +
    'These output options are supported: squeue -o and -O, sacct -o and -P, qstat -f, -x, -F ' +
    'json and -F dsv, bjobs -o and -json. sacct, qacct, qstat -f and bjobs report the CPU time ' +
    'and memory of each task; sacct reports jobs but not job steps. A job that was killed at a ' +
    'limit or cancelled by its owner never reports success: 0:15, 271, 137. For a finished job, ' +
    'OpenPBS qstat exits with 35, and qstat -x shows the job.',
  'Output files. Output files are created when a task starts and grow within seconds, so tail -f ' +
    'works. At most 16 tasks are polled per second, so the delay is longer if hundreds are running. ' +
    'Once a task of an array has returned, the files of later ones appear after 5 seconds. ' +
    'With GRIDNODE_BATCH_HELPER=off they grow only while a command waits for the job. A named pipe ' +
    'is written when the task finishes. If both streams go to one file, they are interleaved, and ' +
    "'gridnode logs' shows them as standard output. sbatch --open-mode=append, " +
    'bsub -o and -e, and Grid Engine qsub append to an existing file; otherwise the file is ' +
    'replaced. Options that are accepted but ignored are reported on standard error, except with ' +
    'sbatch --quiet.',
  'Limits and umask. A task has your umask, or that of qsub -W umask. sbatch also propagates your ' +
    'limits on the stack, core files and open files, and a soft limit on memory, CPU time or file ' +
    'size that is below its hard limit. sbatch --propagate selects the limits instead. If the host ' +
    'cannot grant a limit, the task gets the highest possible one, and a notice in its error file.',
  'Held jobs. When you release a job of which no task has been placed, the job ' +
    'receives the current contents of its directory.',
  'DRMAA. If drmaa_wd contains $drmaa_incr_ph$, the directory above the placeholder is sent ' +
    'with every task. An exit code of 130 or 141 is reported as SIGINT or SIGPIPE. If ' +
    "drmaa_v_env is a copy of the client's environment, its unchanged variables are filtered as " +
    'they are for sbatch.',
  'Your own scheduler. If the site uses the scheduler whose commands these replace, its commands ' +
    'further down the PATH still handle interactive jobs, its own job ids and queries about the ' +
    'cluster. To ask about the federation, name a site or gridnode: sinfo -M gridnode, scontrol ' +
    'show node SITE, pbsnodes gridnode, qstat -Q gridnode, qselect -q gridnode, bhosts gridnode. ' +
    "Listings, scancel -u, qdel -u and bkill 0 cover both kinds of job, each once. gridnode's jobs " +
    "follow the scheduler's, also with a sort option. With an option that gridnode lacks, or while " +
    'the daemon is down, only the scheduler answers, and a warning says so. A command about jobs ' +
    'then exits with 3 if the daemon is down and you have unfinished jobs in gridnode. In the ' +
    "scheduler's jobs, the replacements work without gridnode.",
  "Other differences. For gridnode's own jobs, qmsg is not supported, and scontrol update changes " +
    'only TimeLimit, JobName, Dependency, ArrayTaskThrottle, StartTime and Partition. Their only ' +
    'step in squeue -s and sstat is batch. Comment and SubmitLine are shown only to the submitter. ' +
    'Without a scheduler, interactive jobs and configuration changes are not supported. -M with site names ' +
    'selects those sites; any other cluster name selects the entire federation, with a warning. ' +
    'sshare and sacctmgr list your own projects. squeue --start shows begin times and the same ' +
    "estimates as `gridnode status`, and then lists jobs in the order of the home's queue. If the site has priorities, " +
    '%Q is the priority points plus a constant. A job of qsub starts in the submission directory, unless the paths in its ' +
    "script exist only in the home directory. Without -o, LSF would email the output; use 'gridnode logs' instead.",
].join('\n\n')
