// Starts the program that provides a task's view.

/** Shell code. The parameters are the options of bubblewrap, `--`, and the task's command. */
export const launchView = `exec bwrap \${GRIDNODE_USERNS_FD:+--userns "$GRIDNODE_USERNS_FD"} --die-with-parent "$@"`
