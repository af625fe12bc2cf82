import BorealisCommandLine

await BorealisCommand.main()
