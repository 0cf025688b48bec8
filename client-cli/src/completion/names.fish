
# The cluster reports the names of topics and groups.
function __trimaran_names
    set -g __trimaran_found_names (trimaran completion fish -- (commandline -opc) 2>/dev/null)
    set -q __trimaran_found_names[1]
end
complete -c trimaran -f -n __trimaran_names -a '$__trimaran_found_names'
complete -c trimaran -x -n __trimaran_names -l topic -s t -l group -s g -a '$__trimaran_found_names'
