// The end of `gridnode help compat`: the differences between these batch commands and those of a
// scheduler.

export const compatNotes = [
  'Ids. A job has its id in base ten, the same at every site and in every task. You can ask for ' +
    'a finished job as long as the site keeps its record. An id has up to 15 digits. For ' +
    'programs that keep it in 32 bits set GRIDNODE_SHORT_IDS=on: each submission then takes up ' +
    'to a few seconds of processor time. Jobs of more than 16 KiB with their environment keep ' +
    'long ids.',
  'The directory. The directory in which you submit goes along, and the tasks see it under the ' +
    'same path; only sites with bubblewrap can do that. It is looked at once more a second after ' +
    'the submission, and the job begins with what is there then. What a task changed, added or ' +
    'deleted there comes back when it has ended, with the output files. A process that the ' +
    'submission leaves behind sees to both (not with GRIDNODE_BATCH_HELPER=off); each squeue, ' +
    'sacct, qstat and bjobs brings files back, too. Until then the job is shown as still running ' +
    'or completing. At most 4 GiB (GRIDNODE_SHARE_BYTES) and 100,000 files go along; what the ' +
    'sites have already is not sent again. File times are kept, and links stay links. ' +
    'What does not go along is named on standard error. Files called stdout and stderr at the ' +
    'top stay here.',
  'Files beside it. Files of yours in other directories go along if the script names them, as ' +
    'the steps of a workflow do (Nextflow links its inputs so). That needs a directory of your ' +
    'own above both that is not your home directory and has no installed software. Where that is ' +
    'not enough, name the top: with an empty file .gridnodeignore there, or with GRIDNODE_SHARE.',
  'Long jobs that run many small ones (parsl and dask start such workers) see files as they were ' +
    'when the long job began, and their files come back when it ends. Return values are not ' +
    'touched by this. The workers call the client back over the network. Of permissions only ' +
    'that to run a file travels, so parsl needs encrypted=False.',
  'Ignored files. A file .gridnodeignore names the files that are not sent, in the format of ' +
    'gitignore(5); such files in subdirectories apply too. A line that is a likely mistake ' +
    '(braces, quotes, a comment after the pattern, a leading ./) is refused with its fix. ' +
    'The file also marks the top: jobs that you submit below ' +
    'it take all from there on. GRIDNODE_SHARE names another top. A site that runs your job can ' +
    'read and change every file that goes along.',
  'Files that changed twice. What changed here meanwhile is not overwritten: the file of the ' +
    'task lies beside it as NAME.gridnode-ID, and standard error says so. If several tasks write ' +
    'one file, the task that ended first has the name, and the next 16 lie beside it, up to ' +
    "NAME.gridnode-ID-16; where there is a 16th there may be more. 'gridnode fetch' has what " +
    'each task left.',
  'Jobs that wait for others (--dependency, -W depend, -hold_jid, -w) also see what those have ' +
    'changed in the directory, wherever they ran and whether or not it is back here. Of a file ' +
    "that two of them changed without knowing of each other they see both. So 'snakemake " +
    "--immediate-submit' works, too.",
  'Variables. sbatch and bsub send your environment, as usual, but not what belongs to this ' +
    'login or machine, nor names that look like secrets (*TOKEN*, *PASSWORD*, *_KEY* and the ' +
    'like); name a variable to send it.',
  'Defaults. GRIDNODE_BATCH_OPTIONS has options of gridnode submit for all jobs, weaker than the ' +
    "script and the command: '--walltime=24h --budget=50'. With --require in it, scripts that " +
    "name things of one cluster are taken as they are. The site's file job-defaults counts under " +
    'all else. SBATCH_ACCOUNT and the like count over the script and under the command line. The ' +
    'sge_request files, LSB_DEFAULTQUEUE and LSB_DEFAULTPROJECT count under the script. ' +
    'PBS_DPREFIX is the prefix of PBS directives. BSUB_QUIET, BSUB_QUIET2 and BSUB_STDERR say ' +
    'what bsub prints where.',
  'Answers. Submitting prints the documented line and nothing else; -W, -sync y and -K wait. ' +
    'Each site is a node, and a job without a queue is in the queue gridnode. Formats that can ' +
    'be asked for are answered: squeue -o and -O, sacct -o and -P, qstat -f, -x, -F json and -F ' +
    'dsv, bjobs -o and -json. sacct, qacct, qstat -f and bjobs tell the processor time and ' +
    'memory of each task; sacct knows jobs, not their steps. A job that was ended for a limit or ' +
    'by its owner never looks like success: 0:15, 271, 137. qstat of OpenPBS ends with 35 for a ' +
    'finished job, and shows it with -x.',
  'Output files. They are written when a task has ended. sbatch --open-mode=append, bsub -o and ' +
    '-e, and the qsub of Grid Engine append to an existing file; the others replace it. Options ' +
    'that are accepted but not applied are named on standard error, except with sbatch --quiet.',
  'DRMAA. With $drmaa_incr_ph$ in drmaa_wd, the directory above it is sent with every task. An ' +
    'exit code of 130 or 141 is reported as SIGINT or SIGPIPE. If drmaa_v_env is a copy of the ' +
    "client's environment, its unchanged variables are treated as sbatch treats yours.",
  'What is different. Interactive jobs, scontrol update, qmsg and a qconf that sets something ' +
    'are refused; scontrol shows jobs, the config, partitions, nodes and licenses, and holds, ' +
    'releases, requeues, suspends and resumes jobs. -M with names of sites selects those sites; ' +
    'any other cluster is taken for the federation, with a warning. sshare and sacctmgr list ' +
    'your own projects. squeue --start shows begin times and the estimates of hosts. ' +
    'Torque and Grid Engine start in the directory of submission, never in the home directory. ' +
    "Without -o LSF would send the output as mail; here 'gridnode logs' shows it.",
].join('\n\n')
