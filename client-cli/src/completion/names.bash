
# Completes the names of topics and groups, which the cluster reports.
_trimaran_with_names() {
    local words name
    # Bash also splits COMP_WORDS at the colons of an address.
    read -ra words <<<"${COMP_LINE:0:COMP_POINT}_"
    unset 'words[-1]'
    COMPREPLY=()
    while [[ $2 != -* ]] && IFS= read -r name; do
        [[ $name != "$2"* ]] || COMPREPLY+=("$(printf %q "$name")")
    done < <("$1" completion bash -- "${words[@]}" 2>/dev/null)
    ((${#COMPREPLY[@]})) || _trimaran "$@"
}
complete -F _trimaran_with_names -o bashdefault -o default trimaran
